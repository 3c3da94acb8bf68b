"""The replicas of each partition hold the same rows, and these are what the log adds up to."""

from collections.abc import Container, Iterator
from contextlib import closing

from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.workloads.items import name_of, value_of
from tests.support.waiting import until
from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.dynamo import codec
from trizone.dynamo.regions import OWN, is_global
from trizone.dynamo.table import decode_table
from trizone.dynamo.values import load
from trizone.replication.messages import NORMAL, Entry
from trizone.scenario.checkers.history import Value
from trizone.storagenode.core.log_errors import LogError
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.clock_history import FloorCommand
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.commands.blocks import BlockCommand
from trizone.storagenode.state.commands.indexes import IndexWriteCommand
from trizone.storagenode.state.commands.regions import RegionalCommand
from trizone.storagenode.state.commands.transaction_groups import CommitsCommand, PreparesCommand
from trizone.storagenode.state.commands.transactions import FinishCommand, Mark, OnCommit, PrepareCommand
from trizone.storagenode.state.commands.writes import WritesCommand
from trizone.storagenode.state.transactions.prepare_stamps import dated_by_prepare
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import SCHEMA

_ALL = 1 << 40
IN_USE = (PartitionState.ACTIVE, PartitionState.SEALED)
_OF_TRANSACTIONS = {"marks": layout.PENDING, "tokens": layout.TOKEN, "ages of tokens": layout.TOKEN_AGE}


def replicas_of(cluster: SimulatedCluster) -> dict[int, list[HostedReplica]]:
    """Every replica of every partition, in order of nodes."""
    found: dict[int, list[HostedReplica]] = {}
    for member in cluster.nodes:
        if member.node is not None and hasattr(member.node, "replicas"):
            for hosted in member.node.replicas:
                found.setdefault(hosted.partition_id, []).append(hosted)
    return found


def owners_of(cluster: SimulatedCluster) -> dict[int, list[HostedReplica]]:
    """The replicas of the partitions that have not split."""
    return {
        id_: members
        for id_, members in replicas_of(cluster).items()
        if not any(each.partition.split for each in members)
    }


def keys_of(cluster: SimulatedCluster, hosted: HostedReplica) -> KeyRange:
    """The range of a replica's partition, by the agreed log or the catalog and not by the replica's own word."""
    for seal in cluster.agreed.seals.values():
        if hosted.partition_id in (seal.split.left, seal.split.right):
            return seal.keys.cut(seal.split.cut)[hosted.partition_id == seal.split.right]
    record = topology_of(cluster).partition(hosted.partition_id)
    return ALL_KEYS if record is None else record.keys


def topology_of(cluster: SimulatedCluster) -> Topology:
    """The newest that a node knows."""
    known = [member.node.topology for member in cluster.nodes if member.node is not None]
    return max(known, key=lambda topology: (topology.epoch, topology.version), default=Topology())


def converged(cluster: SimulatedCluster, except_for: Container[int] = ()) -> bool:
    """Whether each partition has its replicas and a serving leader, and everything is applied everywhere."""
    replicas = replicas_of(cluster)
    return (bool(replicas) or cluster.is_lazy) and all(
        _is_settled(partition, replicas.get(partition.id, []))
        for partition in _in_use(cluster, replicas)
        if partition.id not in except_for
    )


def apply_as_a_read_would(cluster: SimulatedCluster) -> None:
    """Apply the entries that followers of large stores keep queued.

    Each waits for 3 s, so where anything keeps writing, such as a lease, all partitions may never be level at once.
    """
    for member in cluster.nodes:
        for hosted in [each for each in member.hosted_all() if each.applying.entries and each.may_apply_late]:
            member.process.call(hosted.applying.flush)


async def until_converged(seconds: float, *clusters: SimulatedCluster) -> bool:
    """Return whether all are `converged` in time.

    Queued entries are left to the nodes until the last second, and only those of the four seconds before it may wait.
    """

    def are_converged() -> bool:
        return all(map(converged, clusters))

    def are_converged_after_reads() -> bool:
        for cluster in clusters:
            apply_as_a_read_would(cluster)
        return are_converged()

    if await until(are_converged, seconds - 5):
        return True
    due = [
        (hosted, max(each.partition.applied.position for each in members))
        for cluster in clusters
        for members in replicas_of(cluster).values()
        for hosted in members
    ]
    if await until(are_converged, 4):
        return True
    has_applied_due = all(hosted.dropped or hosted.partition.applied.position >= position for hosted, position in due)
    return await until(are_converged_after_reads if has_applied_due else are_converged, 1)


def all_served(cluster: SimulatedCluster) -> bool:
    """Whether each partition has a leader that serves."""
    replicas = replicas_of(cluster)
    return all(
        any(hosted.serving for hosted in replicas.get(partition.id, ())) for partition in _in_use(cluster, replicas)
    )


def _in_use(cluster: SimulatedCluster, opened: Container[int]) -> Iterator[Partition]:
    """Yield the partitions that must have replicas. A lazy one has none before its first request."""
    for partition in topology_of(cluster).partitions.values():
        is_unused = cluster.is_lazy and partition.is_lazy() and partition.id not in opened
        if partition.state in IN_USE and not is_unused:
            yield partition


def _is_settled(partition: Partition, members: list[HostedReplica]) -> bool:
    return (
        not partition.leaving
        and partition.split is None
        and not any(hosted.locked for hosted in members)
        and all((hosted.partition.split is None) == (partition.state is PartitionState.ACTIVE) for hosted in members)
        and sorted(hosted.replica.replica for hosted in members)
        == sorted(place.replica for place in partition.replicas)
        and sum(hosted.serving for hosted in members) == 1
        and len({hosted.partition.applied.position for hosted in members}) == 1
        and all(hosted.partition.applied.position == hosted.replica.last_position for hosted in members)
    )


def left_over(cluster: SimulatedCluster) -> list[str]:
    """Replicas of partitions that were to be dropped, and items that sealed ones still hold, on nodes that are up."""
    partitions = topology_of(cluster).partitions
    return [
        f"partition {partition} was dropped, and replica {hosted.replica.replica} is still there"
        for partition, members in replicas_of(cluster).items()
        for hosted in members
        if partition not in partitions or partitions[partition].state not in IN_USE
    ] + [
        f"partition {partition} is sealed, and replica {hosted.replica.replica} has not released its items"
        for partition, members in replicas_of(cluster).items()
        for hosted in members
        if hosted.partition.split and not hosted.partition.lineage.released_at
    ]


def describe(cluster: SimulatedCluster) -> str:
    """Who leads what, and how far each replica is."""
    lines = [f"{member.name} is down" for member in cluster.nodes if member.node is None or not member.node.address]
    names = {
        hosted: member.name
        for member in cluster.nodes
        if member.node is not None and hasattr(member.node, "replicas")
        for hosted in member.node.hosted_all()
    }
    lines += [
        f"partition {partition} on {names[hosted]}: {hosted.replica.role}{' serving' if hosted.serving else ''}"
        f"{' locked' if hosted.locked else ''}, epoch "
        f"{hosted.replica.epoch}, log to {hosted.replica.last_position}, durable to {hosted.replica.durable}, "
        f"committed to {hosted.replica.commit}, applied to {hosted.partition.applied.position}"
        for partition, members in replicas_of(cluster).items()
        for hosted in members
    ]
    return "\n".join(lines)


def unequal_replicas(cluster: SimulatedCluster) -> Iterator[str]:
    """Differences between replicas, and between their rows and what was agreed on. To be asked once `converged`.

    Partitions that are being dropped are no longer kept equal: their replicas go one by one.
    """
    yield from cluster.agreed.wrong
    partitions = topology_of(cluster).partitions
    for partition, members in replicas_of(cluster).items():
        if partition in partitions and partitions[partition].state not in IN_USE:
            continue
        if partition in cluster.agreed.seals:
            yield from (f"partition {partition}: {text}" for text in _unequal_parents(cluster, members))
            continue
        first, *others = members
        rows = _rows(first)
        for other in others:
            yield from (f"partition {partition}: {text}" for text in differences("rows", rows, _rows(other)))
            for name, prefix in _OF_TRANSACTIONS.items():
                found = differences(name, _rows_with(first, prefix), _rows_with(other, prefix))
                yield from (f"partition {partition}: {text}" for text in found)
            if not have_same_ids(first, other):
                yield f"partition {partition}: replicas remember different operations"
            if other.store.meta(SCHEMA) != first.store.meta(SCHEMA):
                yield f"partition {partition}: replicas differ in their schema"
            if other.partition.applied != first.partition.applied:
                yield f"partition {partition}: applied {first.partition.applied} and {other.partition.applied}"
        try:
            entries = agreed_entries(cluster, first)
        except LookupError as error:
            yield str(error)
            continue
        for hosted in members:
            kept = _kept_entries(cluster, hosted)
            if kept and kept != entries[-len(kept) :]:
                yield f"partition {partition}: the log of replica {hosted.replica.replica} differs from what was agreed"
        folded = _folded(history(cluster, first))
        yield from (f"partition {partition}: {text}" for text in differences("rows and log", folded, rows))
        applied = first.partition.applied
        if (applied.items, applied.size) != (len(rows), sum(map(codec.size_of, rows.values()))):
            yield f"partition {partition}: {len(rows)} rows, and {applied} says otherwise"


def _unequal_parents(cluster: SimulatedCluster, members: list[HostedReplica]) -> Iterator[str]:
    """Each node releases a sealed partition's items at its own time, so only the other rows are compared."""
    first, *others = members
    for other in others:
        named = layout.meta_key(b"")
        yield from differences("named rows", _rows_with(first, named), _rows_with(other, named))
        yield from differences("change rows", _unread_changes(first), _unread_changes(other))
    sealed_at = cluster.agreed.seals[first.partition_id].position
    for key, _, position in writes(agreed_entries(cluster, first)):
        if position > sealed_at:
            yield f"{key.hex()} was written at {position}, after the seal at {sealed_at}"


def _unread_changes(hosted: HostedReplica) -> dict[bytes, bytes]:
    """Rows that all readers have passed are deleted a few per batch, and replicas batch differently."""
    readers = hosted.partition.readers
    first = layout.change_key(readers.passed + 1)
    return {key: row for key, row in _rows_with(hosted, layout.CHANGE).items() if readers and key >= first}


def have_same_ids(first: HostedReplica, other: HostedReplica) -> bool:
    """Whether two replicas remember the same operations, apart from older ones in the oldest batch of either.

    A batch that spans the start of a generation belongs to the new one as a whole, and replicas batch differently.
    """
    early, late = sorted((first, other), key=lambda hosted: hosted.partition.deduplication.applied.first_position)
    remembered, start = ids_of(early), late.partition.deduplication.applied.first_position
    spanning = next((row for row in early.store.operation_ids() if row.positions[-1] >= start), None)
    extra = range(spanning.positions[0], start) if spanning else ()
    return {id_: position for id_, position in remembered.items() if position not in extra} == ids_of(late)


def ids_of(hosted: HostedReplica) -> dict[int, int]:
    """Operation id → position, of those that may not be forgotten yet. Rows are cut as it happened to be applied."""
    first = hosted.partition.deduplication.applied.first_position
    return {
        operation_id: position
        for row in hosted.store.operation_ids()
        for operation_id, position in zip(row.ids, row.positions, strict=True)
        if position >= first
    }


def partitions_of_table(cluster: SimulatedCluster, name: str) -> Iterator[HostedReplica]:
    """A replica of each partition of a table, the one that is furthest."""
    for members in owners_of(cluster).values():
        furthest = max(members, key=lambda hosted: hosted.partition.applied.position)
        schema = furthest.partition.applied_schema
        if schema is not None and schema.name == name:
            yield furthest


def committed_values(cluster: SimulatedCluster, table: str) -> dict[str, set[Value]]:
    """Every value that each item of the item workload's table ever had, as the replicated log tells."""
    values: dict[str, set[Value]] = {}
    for hosted in partitions_of_table(cluster, table):
        for _, stored, _ in history(cluster, hosted):
            if not is_gone(stored):
                item = load(codec.body_of(stored))
                values.setdefault(name_of(item), set()).add(value_of(item))
    return values


def agreed_entries(cluster: SimulatedCluster, hosted: HostedReplica) -> tuple[Entry, ...]:
    """All that a replica has applied, from its partition's first entry on. Raises LookupError if some is unknown."""
    return cluster.agreed.of(hosted.partition_id, hosted.partition.applied.position)


def history(cluster: SimulatedCluster, hosted: HostedReplica) -> Iterator[tuple[bytes, bytes, int]]:
    """The `writes` to the keys that a replica owns, those in its ancestors included."""
    keys = keys_of(cluster, hosted)
    return (write for write in writes(agreed_entries(cluster, hosted)) if write[0] in keys)


def _rows(hosted: HostedReplica) -> dict[bytes, bytes]:
    with closing(hosted.store.scan(b"", b"")) as rows:
        return dict(rows)


def _rows_with(hosted: HostedReplica, prefix: bytes) -> dict[bytes, bytes]:
    with closing(hosted.store.rows(prefix, layout.prefix_end(prefix))) as rows:
        return dict(rows)


def _kept_entries(cluster: SimulatedCluster, hosted: HostedReplica) -> tuple[Entry, ...]:
    """The applied part of what the log still has, of the node that holds this replica."""
    for member in cluster.nodes:
        if member.node is not None and member.node.hosted(hosted.partition_id) is hosted:
            try:
                entries = member.node.log.read(hosted.partition_id, hosted.replica.first_position, _ALL)
            except LogError:
                if member.log_is_damaged:
                    return ()
                raise
            applied = hosted.partition.applied.position
            return tuple(cluster.agreed.plain(entry) for entry in entries if entry.position <= applied)
    raise LookupError(f"no node holds {hosted}")


def writes(entries: tuple[Entry, ...]) -> Iterator[tuple[bytes, bytes, int]]:
    """What the log says of items, those of transactions included: row key, stored bytes or a tombstone, position."""
    stamps = _Stamps()
    for key, logged, position in _logged_writes(entries, stamps):
        yield key, stamps.stored(key, logged), position


class _Stamps:
    """Models how a global table stamps its own writes above what they replace, whatever the log's stamp is."""

    def __init__(self) -> None:
        self._is_global = False
        self._floor = 0
        self._last: dict[bytes, codec.ItemHeader] = {}

    def follow(self, command: commands.Command) -> None:
        if isinstance(command, commands.SchemaCommand):
            self._is_global = is_global(decode_table(command.definition))
        elif isinstance(command, FloorCommand):
            self._floor = max(self._floor, command.stamp)

    def stored(self, key: bytes, logged: bytes) -> bytes:
        if not logged:
            return logged
        header, last = codec.header_of(logged), self._last.get(key)
        replaced = last.stamp if last else 0
        if last is None or last.flags & codec.TOMBSTONE:
            replaced = max(replaced, self._floor)
        is_of_client = header.origin == OWN and not header.flags & codec.WRITTEN_BY_SERVICE
        if self._is_global and is_of_client and header.stamp <= replaced:
            header = header._replace(stamp=replaced + 1)
            logged = codec.encode(key, codec.body_of(logged), header)
        self._last[key] = header
        return logged


def _logged_writes(entries: tuple[Entry, ...], stamps: _Stamps) -> Iterator[tuple[bytes, bytes, int]]:
    marks: dict[bytes, Mark] = {}
    for entry in entries:
        if entry.kind != NORMAL:
            continue
        stamps.follow(decoded := commands.decode(entry.payload))
        match decoded:
            case commands.WriteCommand() as command:
                yield command.key, command.stored, entry.position
            case IndexWriteCommand() | RegionalCommand() as command:
                yield from ((row.key, row.stored, entry.position) for row in command.rows)
            case BlockCommand() as command:
                yield from ((*row, entry.position) for row in zip(command.keys, command.stored, strict=True))
            case WritesCommand() as command:
                yield from ((key, stored, entry.position) for key, stored, _ in command.rows)
            case PrepareCommand() | PreparesCommand() as command:
                marks.update(command.marks)
            case FinishCommand() | CommitsCommand() as command:
                grouped = isinstance(command, CommitsCommand)
                keeps_stamps = grouped and command.keeps_stamps
                for key in command.attempts if grouped else command.keys:
                    mark = marks.pop(key)
                    if (grouped or command.commit) and mark.on_commit:
                        flags = codec.TOMBSTONE if mark.on_commit is OnCommit.DELETE else 0
                        late, stamp = dated_by_prepare(mark, command.stamp) if keeps_stamps else (0, command.stamp)
                        header = codec.ItemHeader(flags | late, 0, mark.size, stamp, entry.position)
                        yield key, codec.encode(key, mark.body, header), entry.position


def is_gone(stored: bytes) -> bool:
    """Whether this is what the log says of a row that goes: a tombstone, or of an index's row nothing."""
    return not stored or bool(codec.header_of(stored).flags & codec.TOMBSTONE)


def _folded(written: Iterator[tuple[bytes, bytes, int]]) -> dict[bytes, bytes]:
    rows: dict[bytes, bytes] = {}
    for key, stored, _ in written:
        if is_gone(stored):
            rows.pop(key, None)
        else:
            rows[key] = stored
    return rows


def differences(what: str, first: dict[bytes, bytes], second: dict[bytes, bytes]) -> Iterator[str]:
    for key in sorted(first.keys() | second.keys()):
        if first.get(key) != second.get(key):
            yield f"{what} differ at {key.hex()}"
