"""Calls one router: DynamoDB's API and the admin routes. It signs with the AWS credentials, if there are any."""

from __future__ import annotations

import contextlib
import http.client
import os
import re
import ssl
import threading
import time
import uuid
from collections import ChainMap, deque
from collections.abc import Iterator, Mapping
from typing import Any, Final, TypeVar, get_type_hints

import msgspec
import orjson

from trizone.client.server_routes import CLOCK_PATH, RESET_PATH
from trizone.client.target import Endpoint
from trizone.cluster.clients.commands import PATH as COMMANDS_PATH
from trizone.cluster.clients.commands import AdminCommand
from trizone.cluster.faults.model import PATH as FAULTS_PATH
from trizone.cluster.faults.model import FaultError, FaultStatus, fault_from
from trizone.cluster.monitoring.hot_keys import PATH as HOT_KEYS_PATH
from trizone.cluster.monitoring.hot_keys import HotKeys
from trizone.cluster.security import signing
from trizone.cluster.security.sigv4 import SERVICE
from trizone.dynamo.errors import MAY_REPEAT, ApiError, unavailable, validation
from trizone.errors import AccessError, ClientError, RefusedError, SetupError, UnreachableError
from trizone.local.terminal import printable
from trizone.router.http.messages import CLUSTER_HEADER, HEALTH_HEADER, cluster_tag

TIMEOUT_S: Final = 15.0
API_TIMEOUT_S: Final = 40.0
COMMAND_TIMEOUT_S: Final = 120.0
"""A command may wait for an election, for a node to start or for a partition to split."""
RETRIES_MAX: Final = 8
STREAM_OPERATIONS: Final = ("ListStreams", "DescribeStream", "GetShardIterator", "GetRecords")
THROTTLED: Final = ("ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded")
UNSIGNED: Final = ("MissingAuthenticationTokenException", "UnrecognizedClientException", "InvalidSignatureException")
_FORM: Final = "application/x-www-form-urlencoded"
_Result = TypeVar("_Result")
ADVICE = "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an admin's key and AWS_REGION to the cluster's region."


class RouterClient:
    """May be used by several threads. `variables` override the environment's, and later changes of both apply.

    The API's methods raise ApiError, and all others ClientError. An `interactive` client reports throttling at once,
    and retries once, which replaces a connection that timed out.
    """

    def __init__(
        self,
        endpoint: Endpoint,
        variables: Mapping[str, str] = {},
        *,
        interactive: bool = False,
        retries_max: int = RETRIES_MAX,
    ) -> None:
        self.endpoint = endpoint
        self.variables = variables
        self._interactive = interactive
        self._retries_max = min(retries_max, 1) if interactive else retries_max
        self._cluster_tag: str | None = None
        self._idle: deque[http.client.HTTPConnection] = deque()
        self._closed, self._reason = threading.Event(), ""

    def call(self, operation: str, **request: Any) -> dict[str, Any]:
        """The API's decoded response."""
        return dict(orjson.loads(self.send(operation, request) or b"{}"))  # TagResource answers with no body

    def listed(self, operation: str, member: str, cursor: str, **request: Any) -> Iterator[Any]:
        """The elements of `member` in all pages. `cursor` is the end of the name LastEvaluated…."""
        while True:
            page = self.call(operation, **request)
            yield from page[member]
            if not (last := page.get(f"LastEvaluated{cursor}")):
                return
            request[f"ExclusiveStart{cursor}"] = last

    def send(self, operation: str, request: Mapping[str, Any]) -> bytes:
        """The body of the API's response. Outages are retried a few times, and throttling without limit."""
        headers = {
            "content-type": "application/x-amz-json-1.0",
            "x-amz-target": f"DynamoDB{'Streams' if operation in STREAM_OPERATIONS else ''}_20120810.{operation}",
            "amz-sdk-invocation-id": str(uuid.uuid4()),
        }
        return self._send(SERVICE, "POST", "/", headers, request)

    def send_rest(self, service: str, method: str, path: str, request: Mapping[str, Any] | None) -> bytes:
        """As `send`, for the REST-JSON API with this signing name."""
        return self._send(service, method, path, {"content-type": "application/json"}, request)

    def send_form(self, service: str, form: bytes) -> bytes:
        """As `send`, for the Query API with this signing name, which answers in XML."""
        return self._send(
            service, "POST", "/", {"content-type": _FORM, "amz-sdk-invocation-id": str(uuid.uuid4())}, form
        )

    def _send(
        self, service: str, method: str, path: str, headers: dict[str, str], request: Mapping[str, Any] | bytes | None
    ) -> bytes:
        try:
            body, retries = orjson.dumps(request) if isinstance(request, Mapping) else request or b"", 0
        except orjson.JSONEncodeError as error:
            raise validation(f"A name or value cannot be sent: {error}") from None
        while True:
            self.pause(0.02 * (2**retries - 1))
            try:
                return self._try(service, method, path, headers, body)
            except ApiError as error:
                if error.type in THROTTLED and not self._interactive:
                    self.pause(0.5)
                elif not _may_retry(error, headers) or (retries := retries + 1) > self._retries_max:
                    raise

    def pause(self, seconds: float) -> None:
        """Wait before a retry. Raises ApiError once the client is closed."""
        if self._closed.wait(seconds):
            raise unavailable(self._reason)

    def close(self, reason: str = "The client is closed") -> None:
        """Close the API's idle connections, and end the retries of other threads with this message."""
        self._reason = reason
        self._closed.set()
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()

    def probe(self) -> Endpoint:
        """The endpoint, with the scheme that it answers."""
        self._request("GET", "/", b"", TIMEOUT_S)
        return self.endpoint

    def check_cluster(self, cluster_id: str) -> None:
        """Raises ClientError unless the router belongs to this cluster. It sends no credentials."""
        unsigned = RouterClient(self.endpoint, {**self.variables, "AWS_ACCESS_KEY_ID": ""})
        self.endpoint = unsigned.probe()
        if unsigned._cluster_tag != cluster_tag(cluster_id):
            raise UnreachableError(
                f"The server at {self.endpoint} is not a router of cluster {cluster_id}, or is too old to tell; "
                "name the cluster with --endpoint."
            )

    def run(self, command: AdminCommand[_Result]) -> _Result:
        """Have the router run a command."""
        try:
            body = msgspec.json.encode(command)
        except UnicodeEncodeError:
            raise RefusedError("A name or key is not UTF-8.") from None
        kind: type[_Result] = get_type_hints(command.run)["return"]
        return self.ask(kind, "PUT", COMMANDS_PATH + type(command).__name__, body, COMMAND_TIMEOUT_S)

    def faults(self, method: str, id_: int | None = None, timeout_s: float = COMMAND_TIMEOUT_S) -> list[FaultStatus]:
        """GET or DELETE one fault or all."""
        return self.ask(list[FaultStatus], method, FAULTS_PATH + ("" if id_ is None else f"/{id_}"), b"", timeout_s)

    def add_fault(self, kind: str, **options: Any) -> int:
        """Set a fault, and return its id. Raises FaultError for wrong options."""
        try:
            body = msgspec.json.encode(fault_from({"kind": kind, **options}))
        except UnicodeEncodeError:
            raise FaultError("The options of a fault must be valid Unicode.") from None
        return self.ask(list[FaultStatus], "PUT", FAULTS_PATH, body, COMMAND_TIMEOUT_S)[0].id

    def hot_keys(self, table: str) -> list[HotKeys]:
        """Of the table and its global indexes; empty if there is no such table."""
        is_name = re.fullmatch(r"[A-Za-z0-9_.-]{3,255}", table)
        return self.ask(list[HotKeys], "GET", HOT_KEYS_PATH + table) if is_name else []

    def ask(
        self, kind: type[_Result], method: str, path: str, body: bytes = b"", timeout_s: float = TIMEOUT_S
    ) -> _Result:
        """An admin route's decoded answer."""
        try:
            return msgspec.json.decode(self._request(method, path, body, timeout_s), type=kind)
        except msgspec.DecodeError:
            raise self.foreign() from None

    def foreign(self) -> UnreachableError:
        """The error for an answer that cannot be decoded."""
        return UnreachableError(f"The server at {self.endpoint} is not a Trizone router.")

    def _try(self, service: str, method: str, path: str, headers: dict[str, str], body: bytes) -> bytes:
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = self._connection(self.endpoint, API_TIMEOUT_S)
        try:
            return self._exchange(connection, method, path, body, headers, service)
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise unavailable(f"{self.endpoint} does not answer: {error}") from None
        finally:
            self._idle.append(connection)  # a closed one connects again when it is used

    def _request(self, method: str, path: str, body: bytes, timeout_s: float) -> bytes:
        """Each has a new connection, because it is not retried."""
        problem: Exception | None = None
        # HTTPS comes first, so that the signature is encrypted where the router offers it.
        for scheme in [self.endpoint.scheme] if self.endpoint.scheme else ["https", "http"]:
            tried, is_connected = self.endpoint._replace(scheme=scheme), False
            try:
                with contextlib.closing(self._connection(tried, timeout_s)) as connection:
                    connection.connect()
                    is_connected = True
                    answer = self._exchange(connection, method, path, body, {HEALTH_HEADER: "1"} if path == "/" else {})
            except ApiError as error:
                raise _refusal(tried, path, error) from None
            except ssl.SSLCertVerificationError as error:
                raise UnreachableError(
                    f"The certificate of {tried} is not trusted ({error.verify_message}); "
                    "name its authority's certificate in AWS_CA_BUNDLE."
                ) from None
            except (OSError, ValueError, http.client.HTTPException) as error:
                problem = error
                if is_connected and method != "GET":
                    raise UnreachableError(
                        f"{tried} did not answer the command. Check whether it took effect before you repeat it."
                    ) from None
                if is_connected:
                    break
            else:
                self.endpoint = tried
                return answer
        reason = problem.strerror or problem if isinstance(problem, OSError) else "the exchange is not valid HTTP"
        raise UnreachableError(f"No Trizone router answers at {self.endpoint}: {reason}.")

    def _exchange(
        self,
        connection: http.client.HTTPConnection,
        method: str,
        path: str,
        body: bytes,
        headers: dict[str, str],
        api: str = "",
    ) -> bytes:
        """Raises ApiError unless it succeeds. `api` is the signing name, or "" for an admin route."""
        environment, target = ChainMap(dict(self.variables), os.environ), headers.get("x-amz-target", "")
        signed = signed_headers(self.endpoint.address, path, environment, method, body, target, api or SERVICE)
        connection.request(method, path, body or None, headers | signed)
        response = connection.getresponse()
        status, content, self._cluster_tag = response.status, response.read(), response.getheader(CLUSTER_HEADER)
        if status in (200, 202) and (
            not api or content.lstrip()[:1] in (b"{", b"") or headers["content-type"] == _FORM
        ):
            return content
        if status in (200, 202):
            raise validation(f"The server at {self.endpoint} does not answer as DynamoDB does")
        raise error_in(status, content)

    def _connection(self, endpoint: Endpoint, timeout_s: float) -> http.client.HTTPConnection:
        """It opens when it is first used."""
        if endpoint.scheme == "http":
            return http.client.HTTPConnection(endpoint.host, endpoint.port, timeout=timeout_s)
        trusted = trusting(self.variables.get("AWS_CA_BUNDLE") or os.environ.get("AWS_CA_BUNDLE", ""))
        return http.client.HTTPSConnection(endpoint.host, endpoint.port, timeout=timeout_s, context=trusted)


def trusting(bundle: str) -> ssl.SSLContext:
    """Trusts the authorities in this file, or the system's. Raises SetupError."""
    try:
        return ssl.create_default_context(cafile=bundle or None)
    except OSError as error:
        raise SetupError(f"{bundle}, which AWS_CA_BUNDLE names, cannot be read: {error.strerror}.") from None


def error_in(status: int, content: bytes) -> ApiError:
    """The error that an answer stands for."""
    if content.startswith(b"<ErrorResponse"):
        from trizone.client.query_protocol import query_error

        return query_error(status, content)
    try:
        error = orjson.loads(content)
        kind = error["__type"].rpartition("#")[2]
        message = error.get("message") or error.get("Message") or kind
    except (ValueError, LookupError, TypeError, AttributeError):
        kind, message = "HttpError", f"The server answers with HTTP status {status}"
    return ApiError(kind, str(message), status=status)


def client_error(error: ApiError, advice: str = "") -> ClientError:
    """The error as a sentence, followed by any `advice` on credentials."""
    text = printable(error.message).rstrip(". ")
    kind = AccessError if advice else UnreachableError if error.status >= 500 else RefusedError
    return kind(text + ("" if text.endswith("?") else ".") + advice)


def _refusal(endpoint: Endpoint, path: str, error: ApiError) -> ClientError:
    is_command = path.startswith(COMMANDS_PATH)
    if error.type == "ValidationException" or (is_command and error.type == "ServiceUnavailable"):
        return client_error(error)
    if error.status == 400 and error.type != "HttpError":
        return AccessError(f"{endpoint} refused the request: {printable(error.message).rstrip('. ')}. {ADVICE}")
    if path.endswith((RESET_PATH, CLOCK_PATH)):
        return RefusedError(f"Nothing was changed: {endpoint} is no test server of trizone up --single-process.")
    if is_command and error.status == 404:
        return RefusedError(
            f"The server at {endpoint} is too old for this command, or is not a Trizone router; "
            "name the cluster with --config or --data."
        )
    return UnreachableError(
        f"{endpoint} answers {path} with HTTP status {error.status}; try --config or --data, if it is Trizone at all."
    )


def _variable(environment: Mapping[str, str], name: str) -> str:
    """A variable for a header, without the line end that a file from Windows leaves. Raises SetupError."""
    value = environment.get(name, "").strip()
    if wrong := [character for character in value if not " " <= character <= "~"]:
        raise SetupError(f"The environment variable {name} cannot contain {wrong[0]!r}.")
    return value


def signed_headers(
    host: str,
    path: str,
    environment: Mapping[str, str],
    method: str = "GET",
    body: bytes = b"",
    target: str = "",
    service: str = SERVICE,
) -> dict[str, str]:
    """The headers of a request with Signature Version 4."""
    key, secret = (
        _variable(environment, "AWS_ACCESS_KEY_ID"),
        environment.get("AWS_SECRET_ACCESS_KEY", "").strip("\r\n"),
    )
    if not key or not secret:
        return {}
    headers = {"host": host}
    if token := _variable(environment, "AWS_SESSION_TOKEN"):
        headers["x-amz-security-token"] = token
    if target:
        headers["x-amz-target"] = target
    region = _variable(environment, "AWS_REGION") or _variable(environment, "AWS_DEFAULT_REGION") or "us-east-1"
    return signing.signed_headers(
        signing.SigningKey(key, secret, region, service), time.time(), method, path, headers, body
    )


def _may_retry(error: ApiError, headers: Mapping[str, str]) -> bool:
    if MAY_REPEAT in error.message:  # these leave the same item when they are applied twice
        return headers.get("x-amz-target", "").endswith((".PutItem", ".DeleteItem", ".BatchWriteItem"))
    return error.status >= 500 or error.type == "ReplicatedWriteConflictException"
