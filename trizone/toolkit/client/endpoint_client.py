"""The client of any DynamoDB endpoint, under `trizone table copy` and `trizone table backfill`."""

import http.client
import math
from collections.abc import Callable, Collection, Mapping
from itertools import count
from typing import Any, Final

from trizone.dynamo.capacity import READ_UNIT_SIZE
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError
from trizone.dynamo.reasons import Reason
from trizone.errors import CommandError
from trizone.toolkit.client.destination import server_kind
from trizone.toolkit.client.dynamo_client import DELAY_MAX_S, THROTTLED, UNSIGNED, DynamoClient, RetryCallback
from trizone.toolkit.client.identity import Identity, SdkIdentity
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent, ignore_progress

RETRIES_BEFORE_WARNING: Final = 6
PAGE_ITEMS_MAX: Final = 1_000
"""Some emulators do not end a page at 1 MB."""
_EXPIRED: Final = ("ExpiredTokenException", "ExpiredToken")
_REQUIRED_MEMBERS: Final = {
    "ListTables": ("TableNames", list),
    "DescribeTable": ("Table", dict),
    "Scan": ("Items", list),
    "BatchExecuteStatement": ("Responses", list),
}
"""By operation, the name and type of a member that every valid response has."""


class EndpointError(CommandError):
    """The endpoint refused a call or did not answer. `kind` is the API's name of the error."""

    def __init__(self, sentence: str, kind: str = "", reason: Reason | None = None) -> None:
        super().__init__(sentence, code=1)
        self.kind = kind
        self.reason = reason


class EndpointClient(DynamoClient):
    """A client for long jobs on a server that may be DynamoDB itself or an emulator. `call` raises EndpointError.

    It sends only `operations`, which must be safe to repeat, and asks `identity` for credentials before each attempt.
    Those override the other `variables`, such as the authorities to trust.
    It waits with `sleep`, which may raise to end a call. The two kinds of advice are sentences for the user.
    """

    failures_max = 6
    outage_timeout_s = 35.0  # a silent server takes the whole timeout for each attempt
    throttled_delay_max_s = DELAY_MAX_S
    unsigned_headers: Mapping[str, str] = {}  # as with an SDK, the identity chooses the region

    def __init__(
        self,
        endpoint: Endpoint,
        identity: Identity,
        operations: Collection[str],
        sleep: Callable[[float], None],
        *,
        signing_advice: str,
        throttling_advice: str,
        on_progress: ProgressCallback = ignore_progress,
        variables: Mapping[str, str] = {},
    ) -> None:
        super().__init__(endpoint, variables)
        self.identity = identity
        self._operations = operations
        self._sleep = sleep
        self._on_progress = on_progress
        self._signing_advice = signing_advice
        self._throttling_advice = throttling_advice
        self.is_trizone = False
        """Whether the last successful response says that it comes from Trizone."""
        self._warned: set[str] = set()
        self.before_attempt: Callable[[str], None] = lambda _: None
        """A hook that gets the operation's name after all waits, just before each attempt is sent. It may raise."""

    def call(
        self, operation: str, request: Mapping[str, Any] = {}, on_retry: RetryCallback | None = None, /, **members: Any
    ) -> dict[str, Any]:
        """Send a request and return its response. Warn once for each operation that stays throttled."""

        def warn_of_throttling(error: ApiError) -> None:
            if next(retries) >= RETRIES_BEFORE_WARNING and error.type in THROTTLED and operation not in self._warned:
                self._warned.add(operation)
                warning = f"{self.endpoint} throttles {operation}. {self._throttling_advice}"
                self._on_progress(ProgressEvent("warning", warning))
            if on_retry:
                on_retry(error)

        assert operation in self._operations
        retries = count()
        try:
            response = super().call(operation, request, warn_of_throttling, **members)
        except ValueError:
            raise self._foreign() from None
        except ApiError as error:
            sentence = f"{operation} failed at {self.endpoint}: {error.message[:500].rstrip('. ')}."
            advice = ""
            if error.type in _EXPIRED:
                advice = " Renew the credentials."
            elif error.type in UNSIGNED:
                advice = f" {self._signing_advice}"
            raise EndpointError(sentence + advice, error.type, error.reason) from None
        member, kind = _REQUIRED_MEMBERS.get(operation, ("", object))  # the default accepts any response
        if not isinstance(response.get(member), kind):
            raise self._foreign()
        return response

    def pause(self, seconds: float) -> None:
        """Wait with the job's own `sleep`."""
        if seconds:
            self._sleep(seconds)

    def _foreign(self) -> EndpointError:
        """Return the error for a response that DynamoDB would not send."""
        return EndpointError(f"The server at {self.endpoint} does not answer as DynamoDB does.", NOT_AN_API_ERROR)

    def _protocol_error(self, sentence: str) -> Exception:
        return EndpointError(sentence)

    def _may_retry(self, error: ApiError, operation: str) -> bool:  # noqa: ARG002
        return error.status >= 500 and error.status != 501  # emulators answer 501 for what they lack

    def _try(self, service: str, method: str, path: str, headers: dict[str, str], body: bytes) -> bytes:
        """Make one attempt. If the SDK's credentials are refused, look them up again and make a second."""
        self.before_attempt(headers["x-amz-target"].rpartition(".")[2])
        self.variables = {**self.variables, **self.identity()}
        try:
            return super()._try(service, method, path, headers, body)
        except ApiError as error:
            if error.type not in (*_EXPIRED, *UNSIGNED) or not isinstance(self.identity, SdkIdentity):
                raise
        self.identity.renew()
        self.variables = {**self.variables, **self.identity()}
        return super()._try(service, method, path, headers, body)

    def _exchange(self, *arguments: Any, **options: Any) -> tuple[http.client.HTTPResponse, bytes]:
        """Also note which kind of server answers."""
        response, content = super()._exchange(*arguments, **options)
        self.is_trizone = server_kind(self.endpoint.host, {"server": response.getheader("server", "")}) == "trizone"
        return response, content


def reported_units(answer: dict[str, Any]) -> float:
    """Return the units that a response reports for the table and its indexes. Emulators report none, or a constant."""
    return float((answer.get("ConsumedCapacity") or {}).get("CapacityUnits") or 0)


def page_units(page: dict[str, Any]) -> float:
    """Return the read units of a page of a consistent Scan: those reported, but at least those of its items."""
    return max(reported_units(page), 1, math.ceil(sum(map(rough_size, page["Items"])) / READ_UNIT_SIZE))


def rough_size(item: dict[str, Any]) -> int:
    """Estimate the bytes of an item in DynamoDB JSON, which need not be canonical."""
    return sum(len(name) + _size(each) for name, each in item.items())


def _size(value: dict[str, Any]) -> int:
    for kind, content in value.items():
        if kind == "M":
            return rough_size(content)
        if kind == "L":
            return 3 + sum(1 + _size(each) for each in content)
        if kind in ("SS", "NS", "BS"):
            return sum(_size({kind[0]: each}) for each in content)
        if kind == "S":
            return len(content.encode())
        if kind == "N":
            return len(content) // 2 + 1  # two digits a byte
        if kind == "B":
            return len(content) * 3 // 4 + 1  # base64
    return 1
