"""A small client of DynamoDB's API for commands. It signs with the AWS credentials in the environment."""

from __future__ import annotations

import contextlib
import http.client
import os
import threading
import uuid
from collections import deque
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import orjson

from trizone.client import endpoint_client
from trizone.client.status import router_endpoints
from trizone.client.target import Endpoint
from trizone.dynamo.errors import ApiError, unavailable, validation
from trizone.errors import CommandError
from trizone.local.terminal import printable

TIMEOUT_S: Final = 40.0
RETRIES_MAX: Final = 8
STREAM_OPERATIONS: Final = ("ListStreams", "DescribeStream", "GetShardIterator", "GetRecords")
_THROTTLED: Final = ("ThrottlingException", "ProvisionedThroughputExceededException", "RequestLimitExceeded")
UNSIGNED: Final = ("MissingAuthenticationTokenException", "UnrecognizedClientException", "InvalidSignatureException")


class ApiClient:
    """Keeps its connections open, and may be used by several threads.

    An `interactive` client reports throttling at once, and retries once, which replaces a connection that timed out.
    """

    def __init__(
        self, endpoint: Endpoint, environment: Mapping[str, str] = os.environ, *, interactive: bool = False
    ) -> None:
        self._environment = environment
        self._interactive = interactive
        self._endpoint = endpoint
        self._idle: deque[http.client.HTTPConnection] = deque()
        self._closed = threading.Event()

    def call(self, operation: str, **request: Any) -> dict[str, Any]:
        """The decoded response. Raises ApiError."""
        return dict(orjson.loads(self.send(operation, request)))

    def send(self, operation: str, request: Mapping[str, Any]) -> bytes:
        """The response's body. Outages are retried a few times, and throttling without limit. Raises ApiError."""
        headers = {
            "content-type": "application/x-amz-json-1.0",
            "x-amz-target": f"DynamoDB{'Streams' if operation in STREAM_OPERATIONS else ''}_20120810.{operation}",
            "amz-sdk-invocation-id": str(uuid.uuid4()),
        }
        try:
            body, retries = orjson.dumps(request), 0
        except orjson.JSONEncodeError as error:
            raise validation(f"A name or value cannot be sent: {error}") from None
        while True:
            self.pause(0.02 * (2**retries - 1))
            try:
                return self._post(headers, body)
            except ApiError as error:
                if error.type in _THROTTLED and not self._interactive:
                    self.pause(0.5)
                elif error.status < 500 or (retries := retries + 1) > (1 if self._interactive else RETRIES_MAX):
                    raise

    def pause(self, seconds: float) -> None:
        """Wait before a retry. Raises ApiError once the client is closed."""
        if self._closed.wait(seconds):
            raise unavailable("The client is closed")

    def close(self) -> None:
        """Close idle connections, and end the retries of other threads."""
        self._closed.set()
        with contextlib.suppress(IndexError):
            while True:
                self._idle.pop().close()

    def _post(self, headers: dict[str, str], body: bytes) -> bytes:
        signed = endpoint_client.signed_headers(
            self._endpoint.address, "/", self._environment, "POST", body, headers["x-amz-target"]
        )
        try:
            connection = self._idle.pop()
        except IndexError:
            connection = endpoint_client.connection_to(self._endpoint, TIMEOUT_S)
        try:
            connection.request("POST", "/", body, headers | signed)
            response = connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            raise unavailable(f"{self._endpoint} does not answer: {error}") from None
        finally:
            self._idle.append(connection)  # a closed one connects again when it is used
        if response.status != 200:
            raise _error_of(response.status, content)
        return content


def _error_of(status: int, content: bytes) -> ApiError:
    try:
        error = orjson.loads(content)
        kind = error["__type"].rpartition("#")[2]
        return ApiError(kind, error.get("message") or error.get("Message") or kind, status=status)
    except (ValueError, LookupError, TypeError, AttributeError):
        return ApiError("HttpError", f"The server answers with HTTP status {status}", status=status)


@contextlib.contextmanager
def connect(target: Path | Endpoint) -> Iterator[ApiClient]:
    """A client of the cluster. An ApiError that leaves the block becomes a CommandError."""
    endpoint = router_endpoints(target)[0] if isinstance(target, Path) else target
    with contextlib.closing(ApiClient(endpoint_client.get(endpoint, "/")[0])) as client:
        try:
            yield client
        except ApiError as error:
            advice = " Set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION." if error.type in UNSIGNED else ""
            raise CommandError(f"{printable(error.message).rstrip('.')}.{advice}", code=1) from None
