"""The replicator's client for its own region's catalog, which it polls and changes through auto-admin.

The catalog holds the cluster's table definitions and nodes; auto-admin is the service that owns it. A global table is
one whose `region` is set. If it is *strong* (strongly consistent), three regions order its writes in a shared log, its
*journal*. A region may keep only the journal and no items. Its catalog then has a *witness* in place of the table: a
`Table` with the id 0, stored among the `WITNESSES` records.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.catalog.witnesses import WITNESSES
from trizone.cluster.clients.admin import Updates
from trizone.cluster.clients.catalog import BACKOFF_MAX, BACKOFF_MIN, COPY_TIMEOUT, CatalogClient
from trizone.cluster.features import SUPPORTED_LEVEL, TooOldError
from trizone.cluster.net.transport import Stream
from trizone.cluster.wire import admin_pb2, common_pb2
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import unavailable
from trizone.dynamo.regions import replica_of
from trizone.dynamo.table import RegionReplica, Table, encode_table

ATTEMPTS_MAX: Final = 20
RETRY_INTERVAL_S: Final = 0.05


class RegionCatalog(CatalogClient):
    """A cached copy of the catalog. The replicator refreshes it in every membership round."""

    @property
    def known(self) -> bool:
        """Whether the copy is usable, that is, lists storage nodes. An auto-admin that lost its disk lists none."""
        return bool(self._topology.nodes)

    async def _ask(self) -> bool:
        """Refresh from auto-admin, or from storage nodes if that yields nothing. Return whether auto-admin answered."""
        answered = await self.ask_leader(COPY_TIMEOUT)
        if not answered or not self.known:
            await self._ask_nodes(COPY_TIMEOUT)
        return answered

    async def attend(self, record: common_pb2.RouterRecord) -> None:
        """Keep a watch open, by which auto-admin's leader knows that this replicator runs. Ends if it is too old."""

        async def stay(stream: Stream, updates: Updates) -> None:
            epoch, version = self._topology.at
            request = admin_pb2.WatchRequest(
                cluster_id=self._cluster_id,
                epoch=epoch,
                version=version,
                supported_level=SUPPORTED_LEVEL,
                replicator=record,
            )
            await stream.send(request.SerializeToString())
            async for _ in updates:
                pass  # the next membership round fetches the change

        backoff = Backoff(BACKOFF_MIN, BACKOFF_MAX)
        with suppress(TooOldError):  # the next membership round learns that too, and stops the process
            while True:
                if await self._admin.follow("Admin/Watch", stay):
                    backoff.reset()
                await asyncio.sleep(backoff.next())

    def global_tables(self) -> list[Table]:
        """Return all global tables, strong ones included, sorted by name."""
        topology = self._topology
        tables = [topology.table_named(name) for name in topology.table_names()]
        return [table for table in tables if table is not None and table.region]

    def advertised(self) -> list[Table]:
        """Return the definitions that are sent to other regions: the global tables and the witnesses."""
        return [*self.global_tables(), *WITNESSES.all(self._topology.records).values()]

    def journals(self) -> dict[int, Table]:
        """Return the tables and witnesses that have a journal, by the journal's id."""
        return {each.journal.id: each for each in self.advertised() if each.journal is not None}


async def change_table(catalog: RegionCatalog, name: str, change: Callable[[Table], Table]) -> Table | None:
    """Apply `change` to the table's definition by compare-and-set, retrying on conflict.

    Returns the resulting table, or None if it does not exist. Raises ApiError from `change`, from auto-admin, or after
    `ATTEMPTS_MAX` conflicts.
    """
    for _ in range(ATTEMPTS_MAX):
        table = catalog.topology.table_named(name)
        if table is None:
            return None
        record = catalog.topology.tables[table.id]
        changed = change(record.table)
        if changed == record.table:
            return changed
        try:
            # `inherits_key`: a changed encryption key comes from another region, and was not chosen by a client here.
            await catalog.changes.update_table(
                name, encode_table(changed), record.table.schema_version, record.version, inherits_key=True
            )
        except Conflict:
            await asyncio.sleep(RETRY_INTERVAL_S)
            await catalog.refresh()
            continue
        return catalog.topology.table_named(name)
    raise unavailable(f"Table {name} was not updated, because other updates came first. Try again")


async def change_link(
    catalog: RegionCatalog, table: Table, entry: RegionReplica, change: Callable[[Table, RegionReplica], Table]
) -> Table | None:
    """Apply `change` to the newest table and entry, unless the entry's link has another state or generation by then.

    Returns and raises as `change_table` does.
    """

    def guarded(newest: Table) -> Table:
        known = replica_of(newest, entry.region)
        if known is None or newest.id != table.id or known.since != entry.since:
            return newest
        is_unchanged = (known.link.state, known.link.generation) == (entry.link.state, entry.link.generation)
        return change(newest, known) if is_unchanged else newest

    return await change_table(catalog, table.name, guarded)


async def change_journal(catalog: RegionCatalog, table: Table, change: Callable[[Table], Table]) -> None:
    """Apply `change` to a table or witness, unless its journal has changed since `table` was read. Raises ApiError."""
    assert table.journal is not None

    def guarded(newest: Table) -> Table:
        return change(newest) if newest.journal == table.journal else newest

    if table.id:
        await change_table(catalog, table.name, guarded)
    else:  # a witness; if its record is gone, `each` is None and stays so
        await catalog.changes.change_record(WITNESSES, str(table.journal.id), lambda each: each and guarded(each))
