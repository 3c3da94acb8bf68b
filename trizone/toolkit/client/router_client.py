"""The client of one router: DynamoDB's API, and Trizone's admin routes."""

import contextlib
import http.client
import re
import ssl
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Final, get_type_hints

import msgspec

from trizone.api.http.messages import CLUSTER_HEADER, HEALTH_HEADER, cluster_tag
from trizone.cluster.clients.command_route import PATH as COMMANDS_PATH
from trizone.cluster.faults.model import PATH as FAULTS_PATH
from trizone.cluster.faults.model import FaultError, FaultStatus, fault_from
from trizone.cluster.monitoring.hot_keys import PATH as HOT_KEYS_PATH
from trizone.cluster.monitoring.hot_keys import HotKeys
from trizone.cluster.monitoring.kept_requests import PATH as KEPT_PATH
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError
from trizone.dynamo.reasons import Reason
from trizone.errors import AccessError, ClientError, NoRouterError, RefusedError, UnreachableError
from trizone.toolkit.client.dynamo_client import DynamoClient
from trizone.toolkit.client.server_routes import CLOCK_PATH, RESET_PATH
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.terminal.text import printable

if TYPE_CHECKING:
    from trizone.cluster.clients.commands import AdminCommand

TIMEOUT_S: Final = 15.0
COMMAND_TIMEOUT_S: Final = 120.0
"""A command may wait for an election, for a node to start or for a partition to split."""
ADVICE = "Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY to an admin's key and AWS_REGION to the cluster's region."


class RouterClient(DynamoClient):
    """A `DynamoClient` that also calls the admin routes. Their methods raise ClientError, and are never retried."""

    headers: Mapping[str, str] = {}
    """The headers of the last response from an admin route or `probe`, with names in lower case."""

    def probe(self, timeout_s: float = TIMEOUT_S, *, any_status: bool = False) -> Endpoint:
        """Check that the router answers, and return its endpoint with the scheme that worked.

        With `any_status`, an error counts as an answer too: other servers of DynamoDB's API have no health check.
        """
        self._request("GET", "/", b"", timeout_s, any_status=any_status)
        return self.endpoint

    def check_cluster(self, cluster_id: str) -> None:
        """Raise ClientError unless the router belongs to this cluster. It sends no credentials."""
        unsigned = RouterClient(self.endpoint, {**self.variables, "AWS_ACCESS_KEY_ID": ""})
        self.endpoint = unsigned.probe()
        if unsigned.headers.get(CLUSTER_HEADER) != cluster_tag(cluster_id):
            raise UnreachableError(
                f"The server at {self.endpoint} is not a router of cluster {cluster_id}; "
                "name the cluster with --endpoint."
            )

    def run[Result](self, command: AdminCommand[Result]) -> Result:
        """Have the router run a command."""
        try:
            body = msgspec.json.encode(command)
        except UnicodeEncodeError:
            raise RefusedError("A name or key is not UTF-8.") from None
        # The router replies with the result of `command.run`, so its annotation says how to decode the reply.
        kind: type[Result] = get_type_hints(command.run)["return"]
        return self.ask(kind, "PUT", COMMANDS_PATH + type(command).__name__, body, COMMAND_TIMEOUT_S)

    def faults(self, method: str, id_: int | None = None, timeout_s: float = COMMAND_TIMEOUT_S) -> list[FaultStatus]:
        """Read (GET) or end (DELETE) one injected fault or all, and return their statuses."""
        return self.ask(list[FaultStatus], method, FAULTS_PATH + ("" if id_ is None else f"/{id_}"), b"", timeout_s)

    def add_fault(self, kind: str, **options: Any) -> int:
        """Set a fault, and return its id. Raises FaultError for wrong options."""
        try:
            body = msgspec.json.encode(fault_from({"kind": kind, **options}))
        except UnicodeEncodeError:
            raise FaultError("The options of a fault must be valid Unicode.") from None
        return self.ask(list[FaultStatus], "PUT", FAULTS_PATH, body, COMMAND_TIMEOUT_S)[0].id

    def hot_keys(self, table: str) -> list[HotKeys]:
        """Return the hot keys of the table and its global indexes, or none if there is no such table."""
        is_name = re.fullmatch(r"[A-Za-z0-9_.-]{3,255}", table)
        return self.ask(list[HotKeys], "GET", HOT_KEYS_PATH + table) if is_name else []

    def ask[Result](
        self, kind: type[Result], method: str, path: str, body: bytes = b"", timeout_s: float = TIMEOUT_S
    ) -> Result:
        """Call an admin route, and decode its response as `kind`."""
        try:
            return msgspec.json.decode(self._request(method, path, body, timeout_s), type=kind)
        except msgspec.DecodeError:
            raise self.foreign() from None

    def foreign(self) -> UnreachableError:
        """Return the error for a response that cannot be decoded."""
        return UnreachableError(f"The server at {self.endpoint} is not a Trizone router.")

    def _request(self, method: str, path: str, body: bytes, timeout_s: float, *, any_status: bool = False) -> bytes:
        """Call an admin route. Each call has a new connection, because it is not retried."""
        problem: Exception | None = None
        # HTTPS comes first, so that the signature is encrypted where the router offers it.
        schemes = [self.endpoint.scheme] if self.endpoint.scheme else ["https", "http"]
        for scheme in schemes:
            tried = self.endpoint._replace(scheme=scheme)
            is_connected = False
            try:
                with contextlib.closing(self._connection(tried, timeout_s)) as connection:
                    connection.connect()
                    is_connected = True
                    headers = {HEALTH_HEADER: "1"} if path == "/" else {}
                    response, content = self._exchange(connection, method, path, body, headers)
            except ApiError as error:
                if error.reason is Reason.NEEDS_HTTPS:  # if HTTPS was tried too, its failure is the one to report
                    problem = problem or OSError("the port serves HTTPS, so begin the endpoint with https://")
                    break
                if not any_status:
                    raise _refusal(tried, path, error) from None
                self.endpoint = tried
                return b""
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
                    break  # the scheme was right, so the other one would not help
            else:
                self.endpoint = tried
                self.headers = {name.lower(): value for name, value in response.getheaders()}
                return content
        reason = (problem.strerror or problem) if isinstance(problem, OSError) else "the exchange is not valid HTTP"
        raise NoRouterError(f"No Trizone router answers at {self.endpoint}: {reason}.")


def client_error(error: ApiError, advice: str = "") -> ClientError:
    """Return the error as a sentence, followed by any `advice` on credentials."""
    text = printable(error.message).rstrip(". ")
    if not text.endswith("?"):
        text += "."
    if advice:
        return AccessError(text + advice, error.reason)
    if error.status >= 500:
        return UnreachableError(text, error.reason)
    return RefusedError(text, error.reason)


def _refusal(endpoint: Endpoint, path: str, error: ApiError) -> ClientError:
    """Translate an error response from the admin route `path` into an error with advice for the user."""
    is_command = path.startswith(COMMANDS_PATH)
    if error.type == "ValidationException" or (
        (is_command or path.startswith(FAULTS_PATH)) and error.type == "ServiceUnavailable"
    ):
        return client_error(error)
    if error.status == 400 and error.type != NOT_AN_API_ERROR:
        return AccessError(f"{endpoint} refused the request: {printable(error.message).rstrip('. ')}. {ADVICE}")
    if path.endswith((RESET_PATH, CLOCK_PATH)):
        return RefusedError(
            "Nothing was changed: this is not a test server. Start one with trizone up --single-process."
        )
    if (is_command or path.startswith(KEPT_PATH)) and error.status == 404:
        return RefusedError(
            f"The server at {endpoint} is not a Trizone router; name the cluster with --config or --data."
        )
    advice = "name a router's endpoint" if path == "/" else "try --config or --data, if it is Trizone at all"
    return UnreachableError(f"{endpoint} answers {path} with HTTP status {error.status}; {advice}.")
