"""A stream is its table's history: every change once, and those of one key range in their order, across splits too."""

from collections.abc import Iterator, Mapping, Sequence

from tests.simulation.checkers.replicas import history, is_gone, keys_of, partitions_of_table
from tests.simulation.harness.cluster import SimulatedCluster
from tests.simulation.workloads.items import name_of, row_of, value_of
from tests.simulation.workloads.streams import StreamedChange
from trizone.cluster.key_range import KeyRange
from trizone.dynamo import codec
from trizone.dynamo.values import load


def expected_changes(cluster: SimulatedCluster, table: str) -> dict[KeyRange, list[StreamedChange]]:
    """The changes to each partition's keys, by what its replicas and those of its ancestors agreed on."""
    return {
        keys_of(cluster, hosted): list(_changes(history(cluster, hosted)))
        for hosted in partitions_of_table(cluster, table)
    }


def wrong_streams(
    expected: Mapping[KeyRange, Sequence[StreamedChange]], read: Sequence[StreamedChange]
) -> Iterator[str]:
    """How the records, in the order in which a reader got them from all shards, differ from the expected ones."""
    rows = [row_of(change.name) for change in read]
    for keys, changes in expected.items():
        found = [change for change, row in zip(read, rows, strict=True) if row in keys]
        if list(found) == list(changes):
            continue
        at = next((at for at, both in enumerate(zip(changes, found, strict=False)) if both[0] != both[1]), None)
        if at is None:
            at = min(len(changes), len(found))
        wanted, got = list(changes[at : at + 3]), list(found[at : at + 3])
        yield f"the stream from key {keys.low.hex()} goes on with {got} after {at} records, and should with {wanted}"


def _changes(written: Iterator[tuple[bytes, bytes, int]]) -> Iterator[StreamedChange]:
    """Writes that changed something. Items are told apart by their bytes, values by their tokens."""
    before: dict[bytes, bytes] = {}
    for key, stored, position in written:
        old, new = before.pop(key, b""), b"" if is_gone(stored) else codec.body_of(stored)
        if new:
            before[key] = new
        if old != new:
            old_item, new_item = load(old) if old else None, load(new) if new else None
            event = "REMOVE" if new_item is None else "MODIFY" if old_item is not None else "INSERT"
            item = new_item or old_item
            assert item is not None
            yield StreamedChange(position, event, name_of(item), value_of(old_item), value_of(new_item))
