"""Implements the cache's `Backend`: a router, called over HTTP as the cache's own user.

The cache for DAX clients sends its misses and writes here, as requests of DynamoDB's API. It also uses the router's
routes for caches (`cluster.cache_routes`) to authorize its clients, and to store the lists of attribute names to which
items in DAX's protocol refer by id.
"""

import asyncio
import logging
import ssl
from collections import defaultdict
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final

import msgspec
import orjson
from msgspec.structs import replace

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
from trizone.cluster.net.http_client import HttpError
from trizone.cluster.net.trust import trusting
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.json_steps import PIECE_BYTES, JsonPieces
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.cluster.security.signing import SigningKey
from trizone.cluster.settings import SettingsError
from trizone.dynamo.errors import NOT_AN_API_ERROR, ApiError, internal, unavailable, validation

DECISION_S: Final = 3.0
"""How long a router's decision is reused, and so how long a revoked permission lasts."""
TIMEOUT_S: Final = 30.0
"""The timeout of a call. It exceeds the 25 s after which a router gives up."""
CALLS_MAX: Final = 32
"""The limit on concurrent calls to each path. Paths queue separately, so hits never wait for slow misses or writes."""
ANSWER_BYTES_MAX: Final = 128 << 20
"""A batch has up to 16 MB of items, which take several times that as JSON."""
_log = logging.getLogger(__name__)


class RouterBackend:
    """The client of the router. Its calls raise ApiError, with a status of 500 or more if no router answers.

    `refusal_reason(auth)` returns why the cache must not serve while routers have this auth mode, or "".
    """

    enforces = True
    """Always true: only a router knows the auth mode, which can change with a restart, so `authorize` must decide."""

    def __init__(
        self, settings: CacheSettings, clock: Clock, refusal_reason: Callable[[str], str] = lambda _: ""
    ) -> None:
        """Set up the client without connecting. Raises SettingsError."""
        key = SigningKey(settings.dax_access_key_id, settings.dax_secret_access_key, settings.region)
        trusted = _tls_context(settings.router_authorities)
        self._client = AwsClient(
            settings.router_endpoint, key if key.access_key else None, clock, trusted, ANSWER_BYTES_MAX
        )
        self._name, self._clock, self._refusal_reason = settings.dax_cluster_name, clock, refusal_reason
        self.steps = StepRunner(clock)
        """Runs the cache's long computations, so that they share their turns."""
        self._slots_by_path = defaultdict[str, asyncio.Semaphore](lambda: asyncio.Semaphore(CALLS_MAX))
        self._auth_off_until = self._outage_expected_until = float("-inf")
        self._has_logged_outage = False

    def expect_outage(self, seconds: float) -> None:
        """Suppress the warning that no router answers for this many seconds, as while the routers start."""
        self._outage_expected_until = self._clock.boottime() + seconds

    async def call(self, operation: str, request: dict[str, Any]) -> dict[str, Any]:
        """Send one request of DynamoDB's API, without retries, and return the response.

        DescribeTable returns only the table's name, id and keys.
        """
        if operation == "DescribeTable":  # the real one asks every partition, and waits for silent leaders
            return dict(await self._ask(DescribeKeys(request["TableName"]), dict[str, Any]))
        headers = {"content-type": "application/x-amz-json-1.0", "x-amz-target": f"DynamoDB_20120810.{operation}"}
        try:
            body = orjson.dumps(request)
        except orjson.JSONEncodeError as error:
            raise validation(f"A name or value cannot be sent: {error}") from None
        answer = await self._send("POST", "/", headers, body)
        if len(answer) > PIECE_BYTES and answer.startswith(b"{"):
            with suppress(orjson.JSONDecodeError):  # `_decoded` reports that
                response: dict[str, Any] = await self.steps.run(JsonPieces().decode(answer))
                return response
        return self._decoded(answer, dict[str, Any])

    async def store_list(self, list_id: int, names: list[str], /) -> None:
        """Store a list of attribute names under its id. It is durable once this returns."""
        await self._ask(StoreList(list_id, names), type(None))

    async def load_list(self, list_id: int, /) -> list[str] | None:
        """Return the attribute names that are stored under this id, or None."""
        names: list[str] | None = await self._ask(LoadList(list_id), list[str] | None)
        return names

    async def authorize(
        self, signature: Signature | None, action: str, address: str, secure: bool, enclosing: str = ""
    ) -> float:
        """Ask the router whether a client may do `action`, and return for how many seconds that holds.

        Raises ApiError if it may not. Without a router's recent answer nothing is allowed, not even a hit. An answer
        that auth is off holds for all clients.
        """
        asked_at = self._clock.boottime()
        if asked_at < self._auth_off_until:
            return self._auth_off_until - asked_at
        try:
            decision: AccessDecision = await self._ask(
                replace(Authorize(self._name, action, address, secure, *(signature or ())), enclosing=enclosing),
                AccessDecision,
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
            self._auth_off_until = asked_at + DECISION_S
        return DECISION_S

    async def check(self) -> None:
        """Check at the start that the router accepts the cache's user, and has a suitable auth mode.

        Raises SettingsError if the cache cannot work with this router, and ApiError if that is still unknown.
        """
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

    async def aclose(self) -> None:
        """Close the connections."""
        await self._client.aclose()

    async def _ask(self, request: msgspec.Struct, kind: Any) -> Any:
        """Send one of the requests in `cluster.cache_routes`, and decode the answer as `kind`."""
        body = await self._send("PUT", PATH + type(request).__name__, {}, msgspec.json.encode(request))
        return self._decoded(body, kind)

    def _decoded[Answer](self, body: bytes, kind: type[Answer]) -> Answer:
        """Decode a router's answer. A valid one ends an outage, and an invalid one counts as one."""
        try:
            answer = msgspec.json.decode(body, type=kind)
        except msgspec.DecodeError, UnicodeDecodeError:
            raise self._outage(f"{self._client.url} does not answer as a Trizone router does") from None
        if self._has_logged_outage:
            self._has_logged_outage = False
            _log.info("the router answers now")
        return answer

    def _outage(self, cause: str) -> ApiError:
        """Return the error for an unusable router, and log a warning once for each outage."""
        if not self._has_logged_outage and self._clock.boottime() >= self._outage_expected_until:
            self._has_logged_outage = True
            _log.warning("no router answers: %s", cause)
        return unavailable(cause)

    async def _send(self, method: str, path: str, headers: dict[str, str], body: bytes) -> bytes:
        try:
            async with taking_turn(self._slots_by_path[path]):
                return body_of(await self._client.send(method, path, headers, body, TIMEOUT_S))
        except HttpError as error:
            raise self._outage(str(error)) from None
        except ApiError as error:
            if error.type != NOT_AN_API_ERROR:
                raise
            cause = f"{self._client.url} answers with HTTP status {error.status}; it may be no Trizone router"
            raise self._outage(cause) from None


def _tls_context(authorities: str) -> ssl.SSLContext | None:
    """Return a TLS context that trusts the authorities in this file, or None without one. Raises SettingsError."""
    try:
        return trusting(authorities) if authorities else None
    except OSError as error:
        raise SettingsError(f"{authorities} has no certificate authorities: {error.strerror}.") from None
