"""Rules of propagation broken on purpose: the property that indexes equal their tables has to notice."""

from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from tests.property.worlds.indexes import World, shrink_limits, split_world
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.feeds import index_feed, propagation
from trizone.storagenode.feeds.index_feed import FedBatch, FedRow, IndexFeed
from trizone.storagenode.feeds.parent_wait import ParentWait
from trizone.storagenode.state import index_rows
from trizone.storagenode.state.changes.readers import ChangeReaders
from trizone.storagenode.state.commands.indexes import encode_touch
from trizone.storagenode.state.in_flight import InFlight
from trizone.storagenode.state.index_rows import IndexRows

pytestmark = pytest.mark.extended

DIFFERS = "the index differs from its table"


@in_virtual_time
async def _run(seed: int, _: None) -> None:
    dice = Random(seed)
    with pytest.MonkeyPatch.context() as patch:
        shrink_limits(patch, dice)
        world = World(dice, indexed=dice.random() < 0.5)
        for _ in range(150):
            world.step()
        world.settle()
        assert world.is_right(), DIFFERS


MUTANTS = Mutants(_run, seeds=range(60))


def nothing(*_: Any) -> None:
    """Stands in for what a mutant leaves out."""


@MUTANTS.register(None, DIFFERS)
def cursor_before_the_write():
    """Progress is noted when rows are read, not when they are taken."""
    with replaced(IndexFeed, "cursor", property(lambda self: self.read_to)):
        yield


@MUTANTS.register(None, DIFFERS)
def next_before_the_answer():
    """Requests to one partition follow each other without waiting."""
    batches = IndexFeed.batches

    def eager(self: IndexFeed) -> list[FedBatch]:
        for destination in self._destinations.values():
            destination.sent = None
        return batches(self)

    with (
        replaced(IndexFeed, "batches", eager),
        replaced(IndexFeed, "taken", nothing),
        replaced(IndexFeed, "failed", nothing),
    ):
        yield


@MUTANTS.register(None, DIFFERS)
def give_up_after_a_failure():
    """A request that failed is taken for done."""
    with replaced(IndexFeed, "failed", IndexFeed.taken):
        yield


@MUTANTS.register(None, DIFFERS)
def rows_out_of_order():
    """A row that changes again keeps its place among those that wait."""

    def add(self: IndexFeed, row: FedRow, route: Callable[[bytes], int]) -> None:
        destination = self._destinations.setdefault(route(row.key[:16]), index_feed._Destination())
        destination.waiting[row.key] = row

    with replaced(IndexFeed, "_add", add), replaced(IndexFeed, "_uncount", nothing):
        yield


@MUTANTS.register(None, DIFFERS)
def rows_taken_twice():
    """A partition of the index takes whatever comes, old or new."""

    class Everything(InFlight[int, Any]):
        def get(self, *_: Any) -> Any:
            return (0, 0)

    decide = IndexRows.decide

    def forgetful(self: IndexRows, *arguments: Any) -> Any:
        self._in_flight = Everything()
        return decide(self, *arguments)

    with replaced(IndexRows, "decide", forgetful):
        yield


@MUTANTS.register(None, DIFFERS)
def requests_in_flight_forgotten():
    """Only what is applied counts as taken: a request that comes twice is counted twice."""
    decide = IndexRows.decide

    def forgetful(self: IndexRows, write: storage_pb2.IndexWrite, position: int) -> Any:
        self._items.in_flight.abandon()
        return decide(self, write, position)

    with replaced(IndexRows, "decide", forgetful):
        yield


@MUTANTS.register(None, DIFFERS)
def taken_positions_not_kept():
    """What was taken from a source is known only while it is in flight."""
    with replaced(IndexRows, "applied", lambda *_: None), replaced(index_rows, "load_taken", lambda *_: 0):
        yield


@MUTANTS.register(None, DIFFERS)
def old_entries_left():
    """An item that moves in the index leaves its old row behind."""
    put = IndexFeed._add

    def add(self: IndexFeed, row: FedRow, route: Callable[[bytes], int]) -> None:
        if row.stored:
            put(self, row, route)

    with replaced(IndexFeed, "_add", add):
        yield


@MUTANTS.register(None, DIFFERS)
def fill_without_touches():
    """A new index is taken for filled at once."""

    def done(_: Any, index: int, through: bytes) -> bytes:
        return encode_touch(index, [], through, done=True)

    with replaced(propagation, "_next_touch", done):
        yield


class TestMutants(CheapMutantTests):
    mutants = MUTANTS


def drop_queues_of_a_split_partition(self: IndexFeed, partitions: set[int], _route: Any) -> None:
    for id_ in self._destinations.keys() - partitions:
        if sent := self._destinations[id_].sent:
            self.failed(sent)
        for row in self._destinations.pop(id_).waiting.values():
            self._uncount((row,))


def _run_splits(seed: int, _: None) -> None:
    with pytest.MonkeyPatch.context() as patch:
        assert split_world(seed, patch).is_right(), DIFFERS


SPLIT_MUTANTS = Mutants(_run_splits, seeds=range(300))
SPLIT_MUTANTS.add("a child does not wait", None, DIFFERS, replaced(ParentWait, "is_over", lambda _: True))
SPLIT_MUTANTS.add(
    "a parent deletes its items during a backfill", None, DIFFERS, replaced(ChangeReaders, "needs_items", False)
)
SPLIT_MUTANTS.add(
    "queued rows are lost", None, DIFFERS, replaced(IndexFeed, "reroute", drop_queues_of_a_split_partition)
)


class TestSplitMutants(CheapMutantTests):
    mutants = SPLIT_MUTANTS
