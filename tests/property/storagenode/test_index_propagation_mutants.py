"""Rules of propagation broken on purpose: the property that indexes equal their tables has to notice."""

from __future__ import annotations

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from tests.property.worlds.indexes import World, shrink_limits, split_world
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.feeds import index_feed, propagation
from trizone.storagenode.feeds.backfill import Backfill
from trizone.storagenode.feeds.index_feed import FedBatch, FedRow, IndexFeed
from trizone.storagenode.feeds.parent_wait import ParentWait
from trizone.storagenode.state import index_rows
from trizone.storagenode.state.changes.readers import ChangeReaders
from trizone.storagenode.state.commands.indexes import encode_touch
from trizone.storagenode.state.in_flight import InFlight
from trizone.storagenode.state.index_rows import IndexRows

pytestmark = pytest.mark.extended

SEEDS = 60


def nothing(*_: Any) -> None:
    """Stands in for what a mutant leaves out."""


def cursor_before_the_write(patch: pytest.MonkeyPatch) -> None:
    """Progress is noted when rows are read, not when they are taken."""
    patch.setattr(IndexFeed, "cursor", property(lambda self: self.read_to))


def next_before_the_answer(patch: pytest.MonkeyPatch) -> None:
    """Requests to one partition follow each other without waiting."""
    batches = IndexFeed.batches

    def eager(self: IndexFeed) -> list[FedBatch]:
        for destination in self._destinations.values():
            destination.sent = None
        return batches(self)

    patch.setattr(IndexFeed, "batches", eager)
    patch.setattr(IndexFeed, "taken", nothing)
    patch.setattr(IndexFeed, "failed", nothing)


def give_up_after_a_failure(patch: pytest.MonkeyPatch) -> None:
    """A request that failed is taken for done."""
    patch.setattr(IndexFeed, "failed", IndexFeed.taken)


def rows_out_of_order(patch: pytest.MonkeyPatch) -> None:
    """A row that changes again keeps its place among those that wait."""

    def add(self: IndexFeed, row: FedRow, route: Callable[[bytes], int]) -> None:
        destination = self._destinations.setdefault(route(row.key[:16]), index_feed._Destination())
        destination.waiting[row.key] = row

    patch.setattr(IndexFeed, "_add", add)
    patch.setattr(IndexFeed, "_uncount", nothing)


def rows_taken_twice(patch: pytest.MonkeyPatch) -> None:
    """A partition of the index takes whatever comes, old or new."""

    class Everything(InFlight[int, Any]):
        def get(self, *_: Any) -> Any:
            return (0, 0)

    decide = IndexRows.decide

    def forgetful(self: IndexRows, *arguments: Any) -> Any:
        self._in_flight = Everything()
        return decide(self, *arguments)

    patch.setattr(IndexRows, "decide", forgetful)


def requests_in_flight_forgotten(patch: pytest.MonkeyPatch) -> None:
    """Only what is applied counts as taken: a request that comes twice is counted twice."""
    decide = IndexRows.decide

    def forgetful(self: IndexRows, write: storage_pb2.IndexWrite, position: int) -> Any:
        self._items.in_flight.abandon()
        return decide(self, write, position)

    patch.setattr(IndexRows, "decide", forgetful)


def taken_positions_not_kept(patch: pytest.MonkeyPatch) -> None:
    """What was taken from a source is known only while it is in flight."""
    patch.setattr(IndexRows, "applied", lambda *_: None)
    patch.setattr(index_rows, "load_taken", lambda *_: 0)


def old_entries_left(patch: pytest.MonkeyPatch) -> None:
    """An item that moves in the index leaves its old row behind."""
    put = IndexFeed._add

    def add(self: IndexFeed, row: FedRow, route: Callable[[bytes], int]) -> None:
        if row.stored:
            put(self, row, route)

    patch.setattr(IndexFeed, "_add", add)


def fill_without_touches(patch: pytest.MonkeyPatch) -> None:
    """A new index is taken for filled at once."""

    def done(_: Any, index: int, through: bytes) -> bytes:
        return encode_touch(index, [], through, done=True)

    patch.setattr(propagation, "_next_touch", done)


MUTANTS = [
    cursor_before_the_write,
    next_before_the_answer,
    give_up_after_a_failure,
    rows_out_of_order,
    rows_taken_twice,
    requests_in_flight_forgotten,
    taken_positions_not_kept,
    old_entries_left,
    fill_without_touches,
]


@pytest.mark.parametrize("mutant", MUTANTS)
def test_a_broken_rule_is_noticed(
    mutant: Callable[[pytest.MonkeyPatch], None], monkeypatch: pytest.MonkeyPatch
) -> None:
    mutant(monkeypatch)
    assert any(not _holds(seed, monkeypatch) for seed in range(SEEDS)), f"in {SEEDS} runs nothing was noticed"


@in_virtual_time
async def _holds(seed: int, patch: pytest.MonkeyPatch) -> bool:
    dice = Random(seed)
    shrink_limits(patch, dice)
    world = World(dice, indexed=dice.random() < 0.5)
    try:
        for _ in range(150):
            world.step()
        world.settle()
    except AssertionError:
        return False
    return world.is_right()


def drop_queues_of_a_split_partition(self: IndexFeed, partitions: set[int], _route: Any) -> None:
    for id_ in self._destinations.keys() - partitions:
        if sent := self._destinations[id_].sent:
            self.failed(sent)
        for row in self._destinations.pop(id_).waiting.values():
            self._uncount((row,))


@pytest.mark.parametrize(
    "broken",
    [
        pytest.param((ParentWait, "is_over", lambda _: True), id="a child does not wait"),
        pytest.param((ChangeReaders, "needs_items", False), id="a parent deletes its items during a backfill"),
        pytest.param((IndexFeed, "reroute", drop_queues_of_a_split_partition), id="queued rows are lost"),
    ],
)
def test_a_broken_rule_of_splits_is_noticed(broken: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    # An older leader records steps that are not confirmed yet, so the children do not repeat them.
    monkeypatch.setattr(Backfill, "step", lambda self, fill, _: self._feed.fill_step(fill))
    monkeypatch.setattr(*broken)
    assert any(not split_world(seed, monkeypatch).is_right() for seed in range(300))
