"""Operation ids: remembered for 90 to 180 s of the partition's own clock."""

import struct
from random import Random

import pytest

from trizone.storagenode.state.writes import operation_ids
from trizone.storagenode.state.writes.operation_ids import GENERATION_MS, OperationIds
from trizone.storagenode.storage.store import OperationIdRow

START = 1_000 * GENERATION_MS


def add(ids: OperationIds, operation_id: int, position: int, stamp_ms: int) -> None:
    """One operation."""
    ids.add_all(stamp_ms, (operation_id,), (position,))


def test_an_id_is_found_where_it_was_done() -> None:
    ids = OperationIds()
    add(ids, 77, 5, START)
    assert (ids.find(77), ids.find(78), ids.find(0)) == (5, None, None)


def test_ids_of_one_bucket_are_told_apart() -> None:
    ids = OperationIds()
    random = Random(3)
    done = {random.getrandbits(50) << 14: position for position in range(1, 500)}
    for operation_id, position in done.items():
        add(ids, operation_id, position, START)
    assert {operation_id: ids.find(operation_id) for operation_id in done} == done


def test_bytes_that_match_across_two_slots_are_no_find() -> None:
    ids = OperationIds()
    bucket = 5
    first, second = (0x1111 << 48) | bucket, (0x2222 << 48) | bucket
    add(ids, first, 10, START)
    add(ids, second, 11, START)
    slots = struct.pack("<QI", first, 0) + struct.pack("<QI", second, 1)
    for at in range(1, len(slots) - 8):
        (straddling,) = struct.unpack_from("<Q", slots, at)
        if straddling not in (first, second):
            assert ids.find(straddling) is None


def test_an_id_is_remembered_for_one_generation_at_least_and_two_at_most() -> None:
    ids = OperationIds()
    add(ids, 1, 1, START + GENERATION_MS - 1)
    add(ids, 2, 2, START + GENERATION_MS)
    add(ids, 3, 3, START + 2 * GENERATION_MS - 1)
    assert (ids.find(1), ids.find(2), ids.first_position) == (1, 2, 1)
    add(ids, 4, 4, START + 2 * GENERATION_MS)
    assert (ids.find(1), ids.find(2), ids.find(3), ids.first_position) == (None, 2, 3, 2)


def test_after_a_pause_of_two_generations_nothing_is_remembered() -> None:
    ids = OperationIds()
    add(ids, 1, 1, START)
    add(ids, 2, 2, START + 2 * GENERATION_MS)
    assert (ids.find(1), ids.find(2), len(ids), ids.first_position) == (None, 2, 1, 2)


def test_operation_ids_rebuilt_from_a_store_equal_the_live_ones() -> None:
    random = Random(8)
    live, rebuilt = OperationIds(), OperationIds()
    position, stamp_ms, seen, rows = 1, START, [], []
    for _ in range(400):
        batch = [random.getrandbits(64) for _ in range(random.randint(1, 9))]
        positions = sorted(random.choices(range(position, position + 5), k=len(batch)))
        stamp_ms += random.randint(0, 2_000)
        for at, operation_id in zip(positions, batch, strict=True):
            add(live, operation_id, at, stamp_ms)
        rows.append(OperationIdRow(stamp_ms, tuple(batch), tuple(positions)))
        position = positions[-1] + 1
        seen += batch
    for row in rows:
        if row.positions[-1] >= live.first_position:
            rebuilt.add_all(*row)
    assert len(rebuilt) == len(live) > 0
    assert [rebuilt.find(operation_id) for operation_id in seen] == [live.find(operation_id) for operation_id in seen]


def test_memory_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(operation_ids, "IDS_PER_GENERATION_MAX", 100)
    ids = OperationIds()
    for position in range(1, 1001):
        add(ids, position, position, START)
    assert len(ids) <= 200
    assert (ids.find(1000), ids.find(900), ids.find(1)) == (1000, 900, None)
