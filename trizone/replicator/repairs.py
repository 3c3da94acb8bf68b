"""Serves `trizone regions trust` and `trizone regions rejoin`.

The replicator that gets the command passes it on to the table's other regions. Each changes its own catalog, and
`refills.py` does the rest. Both commands may be repeated.
"""

from collections.abc import Mapping, Sequence

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import regions_pb2
from trizone.dynamo import link_states
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.regions import PRESENT, is_global, is_same_table, receiving_regions, with_entries, without_keys
from trizone.dynamo.table import Table, decode_table, encode_table
from trizone.replicator.catalog import RegionCatalog, change_table
from trizone.replicator.entry_times import entry_time_ms
from trizone.replicator.peers import PeerError, PeerRegions
from trizone.replicator.rejoining import SEPARATED, are_related, rejoining_entries


class LinkRepairs:
    """`remote_tables` has the tables of each region that answers."""

    def __init__(
        self,
        cluster_id: str,
        catalog: RegionCatalog,
        peers: PeerRegions,
        clock: Clock,
        remote_tables: Mapping[str, Mapping[str, Table]],
    ) -> None:
        self._cluster_id = cluster_id
        self._catalog = catalog
        self._peers = peers
        self._clock = clock
        self._remote_tables = remote_tables

    async def repair(self, request: regions_pb2.RepairRequest) -> regions_pb2.RepairReply:
        """Serve `Regions/Repair`, from the command line."""
        if request.cluster_id != self._cluster_id:
            return regions_pb2.RepairReply(errors=["This replicator is of another cluster"])
        await self._catalog.refresh()
        table = self._catalog.topology.table_named(request.table)
        if table is None or not is_global(table):
            return regions_pb2.RepairReply(errors=[f"There is no eventually consistent global table {request.table}"])
        try:
            told, others = self._plan_trust(table, request.trusted) if request.trusted else self._plan_rejoin(table)
        except ApiError as error:
            return regions_pb2.RepairReply(errors=[f"{error.message}, so nothing was changed"])
        order = regions_pb2.RelinkRequest(
            to_region=table.region, definition=encode_table(without_keys(told)), trusted=request.trusted
        )
        reply = await self.relink(order)
        for region in others:
            order.to_region = region
            try:
                reply.MergeFrom(await self._peers.call(region, "Relink", order, regions_pb2.RepairReply))
            except PeerError as error:
                reply.errors.append(str(error))
        return regions_pb2.RepairReply(links=sorted(set(reply.links)), errors=reply.errors)

    def _plan_trust(self, table: Table, trusted: Sequence[str]) -> tuple[Table, list[str]]:
        """Return the definition to pass on, and the other regions that get it. Raises ApiError."""
        others = [entry.region for entry in receiving_regions(table)]
        if unknown := sorted(set(trusted) - {table.region, *others}):
            regions = ", ".join(sorted((table.region, *others)))
            raise validation(f"{unknown[0]} is none of the regions of table {table.name} ({regions})")
        if 1 < len(set(trusted)) <= len(others):  # one link would remove an item that another is to keep
            raise validation(f"Only one region of table {table.name} can be trusted, or all of them")
        return table, [region for region in others if region in self._remote_tables]

    def _plan_rejoin(self, table: Table) -> tuple[Table, list[str]]:
        """As `_plan_trust`."""
        related = [table]
        for entry in table.replicas:
            if entry.region not in self._peers.regions or entry.state not in (*PRESENT, *SEPARATED):
                continue
            if entry.region not in self._remote_tables:
                raise validation(f"Region {entry.region} does not answer")
            remote = self._remote_tables[entry.region].get(table.name)
            if remote is not None and are_related(table, remote):
                related.append(remote)
        members = {entry.region for each in related for entry in receiving_regions(each)}
        if silent := sorted(members - {table.region} - self._remote_tables.keys()):
            raise validation(f"Region {silent[0]} does not answer")
        if len(related) == 1:
            raise validation(f"No other region has a former replica of table {table.name}")
        entries = rejoining_entries(related, entry_time_ms(self._clock))
        return with_entries(table, entries), [each.region for each in related[1:]]

    async def relink(self, request: regions_pb2.RelinkRequest) -> regions_pb2.RepairReply:
        """Serve `Regions/Relink`: carry the order out in this region, and name the links that it has changed."""
        told = decode_table(request.definition)
        links: list[str] = []

        def change(table: Table) -> Table:
            if table.region != request.to_region or not (is_same_table(table, told) or are_related(table, told)):
                return table
            if request.trusted:
                changed = _with_trust(table, request.trusted, entry_time_ms(self._clock))
            else:
                changed = with_entries(table, [each for each in told.replicas if each.rejoined])
            relinked = [entry for entry in receiving_regions(changed) if entry not in table.replicas]
            links[:] = [" and ".join(sorted((table.region, entry.region))) for entry in relinked]
            return changed

        await self._catalog.refresh()
        try:
            await change_table(self._catalog, told.name, change)
        except ApiError as error:
            return regions_pb2.RepairReply(errors=[f"Region {request.to_region}: {error.message}"])
        return regions_pb2.RepairReply(links=links)


def _with_trust(table: Table, trusted: Sequence[str], now_ms: int) -> Table:
    """Release each held link that has a trusted region at one of its ends."""
    for entry in receiving_regions(table):
        if entry.link.state == "HELD" and (ends := {table.region, entry.region}.intersection(trusted)):
            table = link_states.with_link(table, entry, link_states.trusting(entry.link, ends, now_ms))
    return table
