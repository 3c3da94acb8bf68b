"""Authenticates and authorizes each request according to the auth mode.

`enforce` rejects with DynamoDB's errors. `warn` allows everything, but counts and logs the requests that `enforce`
would reject. With `off` there is no guard. The gateway calls `authenticate` before it decodes a body, and `authorize`
before each plan.
"""

import logging
from collections.abc import Callable, Sequence
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Literal

from trizone.api.arns import Arns
from trizone.api.http.messages import HttpRequest
from trizone.cluster.catalog.removed_tables import original_of
from trizone.cluster.security.credentials import Credentials
from trizone.cluster.security.sigv4 import SERVICE, Request, Verifier
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Table
from trizone.router.access.authorization import (
    ReadNeeded,
    UnknownTable,
    check_access,
    check_identity,
    is_cached,
    may_read_whole,
    needs_reading,
)
from trizone.router.core.access_request import AccessRequest
from trizone.router.core.api import Operation
from trizone.router.core.context import RequestContext
from trizone.router.core.principal import ConditionContext, Principal

if TYPE_CHECKING:
    from trizone.cluster.catalog.topology import Topology

WARN_INTERVAL_S = 60.0
WARNED_MAX = 1_000


_log = logging.getLogger(__name__)


class Guard:
    """Applies the auth mode to signature and policy checks. Its methods raise for a refusal only in `enforce` mode.

    `wall` returns seconds since the epoch, and `topology` the router's current view of the catalog.
    """

    def __init__(
        self,
        mode: Literal["warn", "enforce"],
        credentials: Credentials,
        region: str,
        wall: Callable[[], float],
        topology: Callable[[], Topology],
    ) -> None:
        self.refusals: dict[str, int] = {}  # counts by error type, in both modes
        self._is_enforcing = mode == "enforce"
        self._verifier_of = cache(partial(Verifier, region, credentials.find))  # by the service's signing name
        self._region = region
        self._wall = wall
        self._topology = topology
        self._warned_at: dict[tuple[str, str], float] = {}  # by error type, and user or address

    def authenticate(self, request: Request, address: str, secure: bool, service: str = SERVICE) -> Principal:
        """Verify the request's signature for this service, and return who signed it. Raises ApiError.

        `address` is the client's, and `secure` means HTTPS. Both are kept for the conditions of policies.
        """
        now = self._wall()
        metadata = ConditionContext(address, secure, now)
        try:
            access_key, key = self._verifier_of(service).verify(request, now)
        except ApiError as error:
            self._refuse(error, address, "")
            return Principal("", None, metadata)
        return Principal(access_key, key.account, metadata)

    def authorize(
        self,
        caller: Principal,
        operation: Operation,
        body: dict[str, Any],
        *,
        final: bool = False,
        replica: Table | None = None,
        accesses: list[AccessRequest] | None = None,
    ) -> None:
        """Check that the caller's and the table's policies allow the request. Raises ApiError.

        Raises UnknownTable if the request needs `authorize_with_reads`. `check_access` explains the options.
        """
        account = caller.account
        # Without an account, authentication has failed in `warn` mode, and that is already counted.
        if account is None or account.admin:
            return
        topology = self._topology()
        if is_cached(account, operation, body, topology):
            return
        try:
            check_access(
                account,
                operation,
                body,
                topology,
                caller.metadata,
                replica.region if replica else self._region,
                final=final,
                replica=replica,
                accesses=accesses,
                # The tags may just have been changed through another router.
                confirms_tags=self._is_enforcing and operation.may_write and operation.spec.plane == "control",
            )
        except UnknownTable as unknown:
            # `warn` allows the request anyway, so it waits for no newer catalog. Its log needs the look-ups, though.
            if self._is_enforcing or isinstance(unknown, ReadNeeded):
                raise
        except ApiError as error:
            if error.type != "AccessDeniedException":
                raise  # the request is malformed, regardless of its sender
            self._refuse(error, caller.metadata.address, account.name)

    def is_authentic(self, received: HttpRequest, operation: Operation) -> bool:
        """Return whether the request has a valid signature. Nothing is counted or logged."""
        signed = received.body if received.sent is None else received.sent
        request = Request(received.method, received.target, received.headers, signed)
        try:
            self._verifier_of(operation.api.signing_name).verify(request, self._wall())
        except ApiError:
            return False
        return True

    def permitted(self, received: HttpRequest, operation: Operation, body: dict[str, Any]) -> Principal | None:
        """Return the sender of a valid read, if `authenticate` and `authorize` would pass it at once.

        Nothing is counted or logged, since any other request then goes through those two.
        """
        now, topology = self._wall(), self._topology()
        signed = received.body if received.sent is None else received.sent
        request = Request(received.method, received.target, received.headers, signed)
        metadata = ConditionContext(received.address, received.secure, now)
        try:
            access_key, key = self._verifier_of(operation.api.signing_name).verify(request, now)
            if not (key.account.admin or is_cached(key.account, operation, body, topology)):
                check_access(key.account, operation, body, topology, metadata, self._region)
        except ApiError, UnknownTable:
            return None
        return Principal(access_key, key.account, metadata)

    async def authorize_with_reads(
        self, caller: Principal, operation: Operation, body: dict[str, Any], context: RequestContext
    ) -> None:
        """Refresh the catalog and make the look-ups of the request's permissions, then authorize. Raises ApiError."""
        if self._is_enforcing:
            await context.catalog.refresh()
        accesses = []
        for access in operation.permissions(body, Arns(self._region, context.account_id, self._topology())):
            try:
                accesses += await access.look_up(context) if access.look_up else [access]
            except ApiError:  # it fails the request only if its result could have done so
                if self._is_enforcing and caller.account and needs_reading(caller.account, access, self._topology()):
                    raise
                accesses.append(access._replace(look_up=None))
        self.authorize(caller, operation, body, final=self._is_enforcing, accesses=accesses)

    def require_admin(self, caller: Principal, or_action: str = "") -> None:
        """Check that an admin has sent a request for an admin route. Raises ApiError.

        These routes concern the whole cluster, so no policy can allow them, unless the route names an `or_action`: then
        a user who is allowed that action on "*" passes too.
        """
        if or_action:
            self.check_any(caller, [AccessRequest(or_action, "*")])
        else:
            self.check_admin(caller)

    def table_filter(self, request: Request, address: str, secure: bool) -> Callable[[int], bool] | None:
        """Return a test of whether the sender may read all of the table with an id; None if that always holds."""
        if not self._is_enforcing:
            return None
        caller = self.authenticate(request, address, secure)
        account, metadata = caller.account, caller.metadata
        assert account is not None

        @cache
        def may_read(table_id: int) -> bool:
            topology = self._topology()
            if (table := topology.table(table_id)) is None or not table.name:
                return False
            tables = filter(None, (table, original_of(table, topology)))
            return all(may_read_whole(account, each, metadata, self._region) for each in tables)

        return None if account.admin else may_read

    def check_admin(self, caller: Principal) -> None:
        """Check that the caller is an admin. Raises ApiError."""
        if (account := caller.account) is not None and not account.admin:
            error = ApiError("AccessDeniedException", f"User {account.name} is not an admin")
            self._refuse(error, caller.metadata.address, account.name)

    def check_any(self, caller: Principal, accesses: Sequence[AccessRequest]) -> None:
        """Check that the caller's own policies allow at least one of `accesses`. Raises the first refusal otherwise."""
        if (account := caller.account) is None:
            return
        refusals = []
        for access in accesses:
            try:
                check_identity(account, access, caller.metadata, self._region)
                return
            except ApiError as error:
                refusals.append(error.detached())
        self._refuse(refusals[0], caller.metadata.address, account.name)

    def _refuse(self, error: ApiError, address: str, user: str) -> None:
        """Count a refusal, and raise it in `enforce` mode. In `warn` mode log it, once a minute per type and sender."""
        self.refusals[error.type] = self.refusals.get(error.type, 0) + 1
        if self._is_enforcing:
            raise error
        if self._is_due(error.type, user or address):
            _log.warning("would be refused if auth were enforced: %s (from %s)", error, address or "an unknown address")

    def _is_due(self, subject: str, sender: str) -> bool:
        """Return whether to log a warning now: once a minute for each subject and sender."""
        now = self._wall()
        if now - self._warned_at.get((subject, sender), -WARN_INTERVAL_S) < WARN_INTERVAL_S:
            return False
        if len(self._warned_at) >= WARNED_MAX:
            self._warned_at.clear()
        self._warned_at[subject, sender] = now
        return True
