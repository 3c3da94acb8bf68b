"""The router's copy of the catalog, in which requests find their tables by name or ARN.

A table is *locked* while its encryption key cannot be used. *Faults* are failures that a user injects to test an
application (`router/faults/`); two of them change what a lookup finds.

A *denial* is an error which says that a name does not exist. Clients take it as final, so it must not come from an old
catalog. Lookups raise it at once, and whoever would pass it on calls `reconsider` first: for a request, its handler.
"""

from collections.abc import Callable, Container, Iterable, Mapping
from types import MappingProxyType

from trizone.api.table_names import table_name
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.clients.catalog import CatalogClient
from trizone.cluster.encryption.key_states import AWS_KEY, DISABLED, kms_error_text
from trizone.cluster.identity.leader_contact import LeaderContact
from trizone.cluster.net.transport import Transport
from trizone.cluster.requests.call import TableLockedError
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import common_pb2
from trizone.dynamo.errors import ApiError, resource_not_found, unavailable
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import KeyRefusal, Table
from trizone.router.core.catalog_proof import CatalogProof

_UNUSABLE = ("CREATING", "DELETING")


def unproven() -> ApiError:
    """Return the retryable error that replaces a denial which the router cannot prove."""
    return unavailable(
        "This router reaches neither auto-admin nor all storage nodes of two zones, "
        "so it cannot tell whether the requested resource exists; try again"
    )


def is_denial(error: ApiError) -> bool:
    """Return whether the error says that something does not exist which a newer catalog might have."""
    return error.type.endswith("NotFoundException") or error.reason in (Reason.NOT_IN_CATALOG, Reason.NO_SUCH_STACK)


class RouterCatalog(CatalogClient):
    """Tables, partitions and nodes as this router knows them."""

    regions: tuple[str, ...] = ()
    """Where global tables may have replicas."""
    disabled_keys: Mapping[str | None, float] = MappingProxyType({})
    """When the fault key-disabled began, by table name; None stands for all tables."""
    creating: Container[str] = ()
    """The TableIds of the tables that the fault slow-table keeps CREATING."""

    def __init__(
        self,
        transport: Transport,
        cluster_id: str,
        auto_admins: Iterable[str],
        seeds: Iterable[str] = (),
        record: common_pb2.RouterRecord | None = None,
        contact: LeaderContact | None = None,
        *,
        clock: Clock,
    ) -> None:
        super().__init__(transport, cluster_id, auto_admins, seeds, record, contact)
        self._clock = clock
        self.proof = CatalogProof(self, clock.boottime)

    async def close(self) -> None:
        """Stop following."""
        self.proof.close()
        await super().close()

    async def ask_leader(self, seconds: float) -> bool:
        """Fetch what this copy lacks, and return whether auto-admin answered. Every answer counts as a proof."""
        asked_at = self._clock.boottime()
        has_answered = await super().ask_leader(seconds)
        self.proof.note_leader(asked_at, has_answered=has_answered)
        return has_answered

    async def prove(self) -> bool:
        """Fetch the newest catalog that auto-admin or the nodes have, and return whether it is proven as of now."""
        now = self._clock.boottime()
        await self.proof.attempt(now)
        return self.proof.covers(now)

    async def reconsider(self, denial: ApiError, known: Topology, arrived_at: float) -> None:
        """Check a denial that was made by the catalog `known`, for a request which arrived at this boot time.

        Returns if the catalog has changed, so that the lookup must be repeated. Otherwise raises the denial if the
        catalog is proven, and `ServiceUnavailable` if not.
        """
        await self.proof.attempt(arrived_at)
        if self._topology is known:
            raise denial if self.proof.covers(arrived_at) else unproven()

    async def look_up[Found](self, find: Callable[[], Found]) -> Found:
        """Return the result of `find`, and reconsider its denials. This is for callers that are no request's plan."""
        arrived_at = self._clock.boottime()
        while True:
            try:
                return find()
            except ApiError as error:
                if not is_denial(error):
                    raise
                await self.reconsider(error.detached(), self._topology, arrived_at)

    def find(self, name: str) -> Table | None:
        """Return the table of this name or ARN, or None if it is missing, or being created, loaded or deleted."""
        table = self._topology.table_named(table_name(name))
        if table is None or table.status in _UNUSABLE or table.loading or table.table_id in self.creating:
            return None
        return table

    def table(self, name: str) -> Table:
        """Return the table of this name or ARN. Raises ApiError if `find` finds none, or if it is locked."""
        table = self.find(name)
        if table is None:
            raise resource_not_found()
        return self.check_key(table)

    def key_refusal(self, table: Table) -> KeyRefusal | None:
        """Return why the table is locked, by its key service or by a fault; None if it is not."""
        # A real refusal takes precedence over a fault. Faults spare nameless tables, such as internal ones.
        if table.key_refusal or not self.disabled_keys or not table.name:
            return table.key_refusal
        since = self.disabled_keys.get(table.name, self.disabled_keys.get(None))
        if since is None:
            return None
        key = table.sse_key or (table.encryption.master if table.encryption else AWS_KEY)
        return KeyRefusal(since, kms_error_text(DISABLED, f"{key} is disabled."))

    def check_key(self, table: Table) -> Table:
        """Return the table, or raise TableLockedError if it is locked."""
        if not (table.key_refusal or self.disabled_keys):
            return table
        if refusal := self.key_refusal(table):
            if table.key_refusal and self.watching:  # no node is asked, so none would show that the watch has stalled
                self._refresh_soon()
            raise TableLockedError(refusal.message)
        return table
