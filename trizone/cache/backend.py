"""The cache's `Backend`: a router, called over HTTP as the cache's own user."""

from __future__ import annotations

import asyncio
import logging
import ssl
from collections import defaultdict
from collections.abc import Callable
from typing import Any, Final, TypeVar

import msgspec
import orjson

from trizone.cache.locks import taking_turn
from trizone.cache.ports import Signature
from trizone.cluster.cache_routes import (
    PATH,
    AccessDecision,
    Authorize,
    DescribeAuth,
    DescribeKeys,
    LoadList,
    StoreList,
)
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.net.aws_client import AwsClient, body_of
from trizone.cluster.net.http_client import IDLE_MAX, HttpError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.security.signing import SigningKey
from trizone.cluster.settings import SettingsError
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError, internal, unavailable, validation

DECISION_S: Final = 3.0
"""How long a router's decision is reused, and so how long a revoked permission lasts."""
TIMEOUT_S: Final = 30.0
"""A router gives up after 25 s."""
CALLS_MAX: Final = IDLE_MAX
"""Concurrent calls of each route. Routes have separate queues, so that hits never wait for slow misses or writes."""
ANSWER_BYTES_MAX: Final = 128 << 20
"""A batch has up to 16 MB of items, which take several times that as JSON."""
_Answer = TypeVar("_Answer")
_log = logging.getLogger(__name__)


class RouterBackend:
    """`refusal_reason` says why the cache must not serve while routers have this `auth` mode, or returns ""."""

    enforces = True
    """Only a router knows, and its mode can change with a restart. So `authorize` always decides."""

    def __init__(
        self, settings: CacheSettings, clock: Clock, refusal_reason: Callable[[str], str] = lambda _: ""
    ) -> None:
        """Raises SettingsError."""
        key = SigningKey(settings.dax_access_key_id, settings.dax_secret_access_key, settings.region)
        trusted = _trusted(settings.router_authorities)
        self._client = AwsClient(
            settings.router_endpoint, key if key.access_key else None, clock, trusted, ANSWER_BYTES_MAX
        )
        self._name, self._clock, self._refusal_reason = settings.dax_cluster_name, clock, refusal_reason
        self._turns = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(CALLS_MAX))
        self._open_until = self._silent_until = float("-inf")
        self._logged_outage = False

    def expect_outage(self, seconds: float) -> None:
        """Do not log one for so long."""
        self._silent_until = self._clock.boottime() + seconds

    async def call(self, operation: str, request: dict[str, Any]) -> dict[str, Any]:
        """One attempt."""
        if operation == "DescribeTable":  # the API's asks every partition, and waits for silent leaders
            return dict(await self._ask(DescribeKeys(request["TableName"]), dict[str, Any]))
        headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"DynamoDB_20120810.{operation}"}
        try:
            body = orjson.dumps(request)
        except orjson.JSONEncodeError as error:
            raise validation(f"A name or value cannot be sent: {error}") from None
        return self._decoded(await self._send("POST", "/", headers, body), dict[str, Any])

    async def store_list(self, list_id: int, names: list[str], /) -> None:
        """Durable once it returns."""
        await self._ask(StoreList(list_id, names), type(None))

    async def load_list(self, list_id: int, /) -> list[str] | None:
        """None for an unknown id."""
        names: list[str] | None = await self._ask(LoadList(list_id), list[str] | None)
        return names

    async def authorize(self, signature: Signature | None, action: str, address: str, secure: bool) -> float:
        """Without a router's recent answer nothing is allowed, not even a hit."""
        asked = self._clock.boottime()
        if asked < self._open_until:
            return self._open_until - asked
        try:
            decision: AccessDecision = await self._ask(
                Authorize(self._name, action, address, secure, *(signature or ())), AccessDecision
            )
        except ApiError as error:
            if error.status >= 500:
                raise
            _log.error("the router refuses the cache: %s", error)  # the client may be anybody, so it learns no more
            raise internal("The router refuses the cache's own user; see the cache's log.") from None
        if refusal_reason := self._refusal_reason(decision.auth):
            raise ApiError("AccessDeniedException", refusal_reason)
        if decision.refusal is not None:
            raise ApiError(*decision.refusal)
        if decision.auth == "off":
            self._open_until = asked + DECISION_S
        return DECISION_S

    async def check(self) -> None:
        """Raises SettingsError if the cache cannot work with this router, and ApiError if that is still unknown."""
        try:
            decision: AccessDecision = await self._ask(DescribeAuth(), AccessDecision)
        except ApiError as error:
            if error.status >= 500:
                raise
            raise SettingsError(
                f"{self._client.url} refuses the cache: {error.message.rstrip('. ')}. "
                "Check region, dax_access_key_id and dax_secret_access_key."
            ) from None
        if refusal_reason := self._refusal_reason(decision.auth):
            raise SettingsError(refusal_reason)

    def close(self) -> None:
        """Close the idle connections."""
        self._client.close()

    async def _ask(self, question: msgspec.Struct, kind: Any) -> Any:
        body = await self._send("PUT", PATH + type(question).__name__, {}, msgspec.json.encode(question))
        return self._decoded(body, kind)

    def _decoded(self, body: bytes, kind: type[_Answer]) -> _Answer:
        try:
            answer = msgspec.json.decode(body, type=kind)
        except (msgspec.DecodeError, UnicodeDecodeError):
            raise self._outage(f"{self._client.url} does not answer as a Trizone router does") from None
        if self._logged_outage:
            self._logged_outage = False
            _log.info("the router answers now")
        return answer

    def _outage(self, cause: str) -> ApiError:
        if not self._logged_outage and self._clock.boottime() >= self._silent_until:
            self._logged_outage = True
            _log.warning("no router answers: %s", cause)
        return unavailable(cause)

    async def _send(self, method: str, path: str, headers: dict[str, str], body: bytes) -> bytes:
        try:
            async with taking_turn(self._turns[path]):
                return body_of(await self._client.send(method, path, headers, body, TIMEOUT_S))
        except HttpError as error:
            raise self._outage(str(error)) from None
        except ApiError as error:
            if error.type != NOT_AN_API_ERROR:
                raise
            cause = f"{self._client.url} answers with HTTP status {error.status}; it may be too old for a cache"
            raise self._outage(cause) from None


def _trusted(authorities: str) -> ssl.SSLContext | None:
    try:
        return ssl.create_default_context(cafile=authorities) if authorities else None
    except OSError as error:
        raise SettingsError(f"{authorities} has no certificate authorities: {error.strerror}.") from None
