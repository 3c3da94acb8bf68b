"""Authenticates and authorizes each request according to the auth mode.

`enforce` rejects with DynamoDB's errors. `warn` allows everything, but counts and logs the requests that `enforce`
would reject. With `off` there is no guard.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from trizone.cluster.security.sigv4 import SERVICE, Request, Verifier
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.router.access.authorization import ConditionContext, UnknownTable, check_access, check_identity, is_sure
from trizone.router.access.credentials import Account, Credentials
from trizone.router.access.permissions import AccessRequest
from trizone.router.api import Operation

if TYPE_CHECKING:
    from trizone.cluster.catalog.topology import Topology

WARN_SECONDS = 60.0
WARNED_MAX = 1_000


class Principal(NamedTuple):
    """The sender of a request. `account` is None if authentication failed, which only `warn` allows."""

    access_key: str
    account: Account | None
    circumstances: ConditionContext


_log = logging.getLogger(__name__)


class Guard:
    """Authenticates and authorizes requests. `wall` returns seconds since the epoch."""

    def __init__(
        self,
        mode: Literal["warn", "enforce"],
        credentials: Credentials,
        region: str,
        wall: Callable[[], float],
        topology: Callable[[], Topology],
    ) -> None:
        self.refusals: dict[str, int] = {}
        self._enforces = mode == "enforce"
        self._verifier_of = cache(partial(Verifier, region, credentials.find))
        self._region = region
        self._wall = wall
        self._topology = topology
        self._warned: dict[tuple[str, str], float] = {}

    def authenticate(self, request: Request, address: str, secure: bool, service: str = SERVICE) -> Principal:
        """Who signed the request for this service. Raises ApiError."""
        now = self._wall()
        circumstances = ConditionContext(address, secure, now)
        try:
            access_key, key = self._verifier_of(service).verify(request, now)
        except ApiError as error:
            self._refuse(error, address, "")
            return Principal("", None, circumstances)
        return Principal(access_key, key.account, circumstances)

    def authorize(
        self,
        caller: Principal,
        operation: Operation,
        body: dict[str, Any],
        *,
        final: bool = False,
        replica: Table | None = None,
    ) -> None:
        """Whether the caller may do it. Raises ApiError, and UnknownTable unless `final`: see `check_access`."""
        account = caller.account
        if account is None or account.admin:
            return
        topology = self._topology()
        if is_sure(account, operation, body, topology):
            return
        try:
            region = replica.region if replica else self._region
            check_access(account, operation, body, topology, caller.circumstances, region, final=final, replica=replica)
        except UnknownTable:
            if self._enforces:
                raise
        except ApiError as error:
            if error.type != "AccessDeniedException":
                raise  # the request is malformed, regardless of its sender
            self._refuse(error, caller.circumstances.address, account.name)

    def require_admin(self, request: Request, address: str, secure: bool, or_action: str = "") -> None:
        """For pages about the whole cluster, which no policy can allow, except by `or_action`. Raises ApiError."""
        caller = self.authenticate(request, address, secure)
        if or_action:
            self.check_any(caller, [AccessRequest(or_action, "*")])
        else:
            self.check_admin(caller)

    def check_admin(self, caller: Principal) -> None:
        """Raises ApiError."""
        if (account := caller.account) is not None and not account.admin:
            error = ApiError("AccessDeniedException", f"User {account.name} is not an admin")
            self._refuse(error, caller.circumstances.address, account.name)

    def check_any(self, caller: Principal, asks: Sequence[AccessRequest]) -> None:
        """Raises the first refusal, unless the caller's own policies allow one of `asks`."""
        if (account := caller.account) is None:
            return
        refusals = []
        for ask in asks:
            try:
                check_identity(account, ask, caller.circumstances, self._region)
                return
            except ApiError as error:
                refusals.append(error.detached())
        self._refuse(refusals[0], caller.circumstances.address, account.name)

    def _refuse(self, error: ApiError, address: str, user: str) -> None:
        self.refusals[error.type] = self.refusals.get(error.type, 0) + 1
        if self._enforces:
            raise error
        now = self._wall()
        place = (error.type, user or address)
        if now - self._warned.get(place, -WARN_SECONDS) >= WARN_SECONDS:
            if len(self._warned) >= WARNED_MAX:
                self._warned.clear()
            self._warned[place] = now
            _log.warning("would be refused if auth were enforced: %s (from %s)", error, address or "an unknown address")
