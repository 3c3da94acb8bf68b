"""The asynchronous client of an AWS API: Lambda, Kinesis, KMS, or a Trizone router. Its callers decide on retries."""

import ssl
from collections.abc import Mapping
from typing import Any

import msgspec
import orjson

from trizone.cluster.net.http_client import HttpAnswer, HttpClient
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.security.signing import SigningKey, signed_headers
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError, decode_error
from trizone.dynamo.reasons import REASON_HEADER


def emulator_key(access_key: str, secret: str, region: str, service: str) -> SigningKey:
    """Return the key, with placeholders for missing credentials: emulators route requests by their signature."""
    return SigningKey(access_key or "trizone", secret or "trizone", region, service)


class AwsClient:
    """Signs and sends requests to the service at `url`, over connections of its own.

    Requests are unsigned while `key` is None. All methods raise HttpError if the server gives no answer.
    """

    def __init__(
        self,
        url: str,
        key: SigningKey | None,
        clock: Clock,
        trusted: ssl.SSLContext | None = None,
        answer_bytes_max: int | None = None,
    ) -> None:
        self._http, self._clock = HttpClient(url, trusted, answer_bytes_max), clock
        self.url, self.key = self._http.url, key

    async def send(
        self, method: str, path: str, headers: Mapping[str, str], body: bytes, timeout_s: float
    ) -> HttpAnswer:
        """Return the server's response, whatever its status. `path` is percent-encoded."""
        path, headers = self._http.prefix + path, {"host": self._http.authority, **headers}
        if self.key is not None:
            headers = signed_headers(self.key, self._clock.signing_time(), method, path, headers, body)
        return await self._http.request(method, path, headers, body, timeout_s)

    async def call[Result](
        self, target: str, request: Mapping[str, Any], shape: type[Result], timeout_s: float
    ) -> Result:
        """Call an operation of the JSON 1.1 protocol, and return its decoded result. Raises ApiError."""
        headers = {"content-type": "application/x-amz-json-1.1", "x-amz-target": target}
        body = body_of(await self.send("POST", "/", headers, orjson.dumps(request), timeout_s))
        try:
            return msgspec.json.decode(body, type=shape)
        except ValueError, msgspec.DecodeError, RecursionError:
            raise ApiError(NOT_AN_API_ERROR, "The result has the wrong form", status=200) from None

    async def aclose(self) -> None:
        """Close the connections."""
        await self._http.aclose()


def body_of(answer: HttpAnswer) -> bytes:
    """Return the body of a successful response. Raises the ApiError of any other."""
    if answer.status == 200:
        return answer.body
    error = decode_error(answer.status, answer.body, answer.headers.get(REASON_HEADER, ""))
    error.request_id = answer.headers.get("x-amzn-requestid", "")
    raise error
