"""Finds the storage node for a fault that targets a table's leader: the one that leads most of its partitions."""

import asyncio
from collections import Counter
from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Final

from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.clients.survey import node_reports
from trizone.cluster.faults.model import Fault, FaultError
from trizone.cluster.net.transport import Transport
from trizone.cluster.wire import node_pb2
from trizone.router.core.catalog import RouterCatalog
from trizone.router.faults.shards import partitions_for

ELECTION_SECONDS: Final = 10.0
POLL_SECONDS: Final = 0.1


async def find_leader(fault: Fault, catalog: RouterCatalog, transport: Transport) -> str:
    """Return the node's name, waiting while none of the partitions has a leader. Raises FaultError."""
    with suppress(TimeoutError):
        async with asyncio.timeout(ELECTION_SECONDS):
            while True:
                topology = catalog.topology
                wanted = {each.id for each in _partitions(fault, topology)}
                addresses = {node.address for node in topology.nodes.values()}
                if name := main_leader(await node_reports(transport, topology.cluster_id, addresses), wanted):
                    return name
                await asyncio.sleep(POLL_SECONDS)
    raise FaultError(f"The table {fault.table} has had no leader for {ELECTION_SECONDS:g} s; see trizone status.")


def main_leader(reports: Iterable[node_pb2.Report], partitions: Collection[int]) -> str | None:
    """The node that leads most of the partitions, and the first by name among equals."""
    replicas = [(each, report.node.name) for report in reports for each in report.replicas]
    replicas = [(each, name) for each, name in replicas if each.partition in partitions]
    # The newest election epoch of each partition: in ascending order, the last entry wins.
    epochs = {each.partition: each.epoch for each, _ in sorted(replicas, key=lambda pair: pair[0].epoch)}
    # A leader of an older epoch does not know yet that it was deposed.
    led = Counter(name for each, name in replicas if each.role == "leader" and each.epoch == epochs[each.partition])
    return min(led, key=lambda name: (-led[name], name), default=None)


def _partitions(fault: Fault, topology: Topology) -> tuple[Partition, ...]:
    if (table := topology.table_named(str(fault.table))) is None:
        raise FaultError(f"There is no table {fault.table!r}.")
    if fault.index is None:
        return partitions_for(fault, table, topology)
    indexes = (index for index in table.derived_indexes if index.name == fault.index)
    return tuple(partition for index in indexes for partition in topology.partitions_of(index.table))
