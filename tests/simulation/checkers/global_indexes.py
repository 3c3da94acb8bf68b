"""Global indexes hold what their tables say."""

from collections.abc import Iterator
from contextlib import closing

from tests.simulation.checkers.replicas import agreed_entries, owners_of, topology_of
from tests.simulation.harness.cluster import SimulatedCluster
from trizone.dynamo import codec
from trizone.dynamo.indexes import projection_of
from trizone.dynamo.table import Table
from trizone.replication.messages import NORMAL
from trizone.scenario.checkers.indexes import wrong_rows
from trizone.storagenode.feeds.index_feed import image_of
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.indexes import IndexWriteCommand


def wrong_indexes(cluster: SimulatedCluster) -> Iterator[str]:
    """Differences between global indexes and their tables, by the replicas that are furthest. To be asked once nothing
    is written any more."""
    tables: dict[int, list[HostedReplica]] = {}
    for members in owners_of(cluster).values():
        furthest = max(members, key=lambda hosted: hosted.partition.applied.position)
        tables.setdefault(furthest.table_id, []).append(furthest)
    for partitions in tables.values():
        schema = partitions[0].partition.applied_schema
        for index in schema.derived_indexes if schema is not None else ():
            assert schema is not None
            wanted, found = _wanted(schema, index.table, partitions), _rows(tables.get(index.table, []))
            for key, kind in wrong_rows(wanted, found):
                yield f"index {index.name} {kind} at {key.hex()}"


def repeated_index_rows(cluster: SimulatedCluster) -> Iterator[str]:
    """Rows that an index partition took although it or an ancestor already had their source's changes that far, or
    changes of the source's children."""
    for hosted, *_ in owners_of(cluster).values():
        schema = hosted.partition.applied_schema
        if schema is None or not schema.index_of:
            continue
        taken: dict[int, int] = {}
        for entry in agreed_entries(cluster, hosted):
            if entry.kind == NORMAL and isinstance(command := commands.decode(entry.payload), IndexWriteCommand):
                positions = [codec.header_of(row.stored).position for row in command.rows if row.stored]
                if min(positions, default=command.position) <= taken.get(command.source, 0):
                    yield f"partition {hosted.partition_id} applied index rows twice at {entry.position}"
                seal = cluster.agreed.seals.get(command.source)
                if seal is not None and taken.keys() & {seal.split.left, seal.split.right}:
                    yield f"partition {hosted.partition_id} took a parent's rows after its child's at {entry.position}"
                taken[command.source] = command.position


def unfinished_indexes(cluster: SimulatedCluster) -> Iterator[str]:
    """Indexes that the newest topology has and that are not made or filled yet."""
    for record in topology_of(cluster).tables.values():
        for index in record.table.derived_indexes:
            if index.backfilling or record.table.status != "ACTIVE":
                yield f"index {index.name} of table {record.table.name} is not made: the table is {record.table.status}"


def _wanted(schema: Table, index_table: int, partitions: list[HostedReplica]) -> dict[bytes, bytes]:
    """Row key and projected item of all that the index should hold."""
    index = next(index for index in schema.derived_indexes if index.table == index_table)
    projection, rows = projection_of(schema, index), {}
    for hosted in partitions:
        with closing(hosted.store.scan(b"", b"")) as found:
            for key, stored in found:
                entry = projection.entry(key, *image_of(key, stored))
                if entry is not None:
                    rows[entry.key] = entry.body
    return rows


def _rows(partitions: list[HostedReplica]) -> dict[bytes, bytes]:
    rows = {}
    for hosted in partitions:
        with closing(hosted.store.scan(b"", b"")) as found:
            for key, stored in found:
                codec.verify(key, stored)
                rows[key] = codec.body_of(stored)
    return rows
