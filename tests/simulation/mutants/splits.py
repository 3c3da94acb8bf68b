"""Ways in which a split could be wrong. The simulation must find each of them with few seeds of its plan."""

from dataclasses import replace
from typing import Final
from unittest.mock import patch

from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios import bank, storm
from tests.simulation.scenarios.splits import SECONDS, SPLIT_PAUSE, run_splits
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from trizone.cluster.requests.call import Call, PartitionSplitError
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import storage_pb2
from trizone.router.streams import shards
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.serving import refusals
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.splits import children
from trizone.storagenode.splits.release import Release
from trizone.storagenode.state.writes.deduplication import Deduplication
from trizone.storagenode.storage import layout, range_copy
from trizone.storagenode.upkeep.checkpointing import Checkpointing

_SHAPE: Final = Shape(partitions=1, split_pause=SPLIT_PAUSE)
_CALM: Final = {
    "seconds": SECONDS,
    "shape": _SHAPE,
    "small_stores": True,
    "weights": {"lost clients": 1.0},
    "pause": (0.1, 0.5),
}
ITEMS: Final = storm.Plan(**_CALM, clients=4, think=(0.005, 0.1), features=storm.Features(), server_errors=False)
TRANSACTIONS: Final = bank.Plan(**_CALM, clients=4, think=(0.0, 0.05), server_errors=False)
_LATE: Final = {"clients": 10, "weights": {"slow way from a router": 1.0}}
"""Many requests are planned before a split and arrive after it."""


MUTANTS: Final = Mutants(run_splits, seeds=range(1, 31))


def mutant(plan, symptom, **changes):
    """Register a mutant with the plan that brings it out."""
    return MUTANTS.register(replace(plan, **changes), symptom)


@mutant(ITEMS, "is not linearizable")
def child_opened_empty():
    """Nodes found a child when the catalog lists it, as they found the partitions of a new table."""

    def without_parent(follow):
        return lambda self, partition, *rest: follow(self, replace(partition, parent=0), *rest)

    with wrapped(Replicas, "follow", without_parent), replaced(children.Children, "unopened", lambda *_: []):
        yield


@mutant(
    ITEMS,
    "after healing",
    weights={"power loss everywhere": 1.0},
    pause=(1.5, 3.0),
    server_errors=True,
    small_stores=False,  # its seeds were found with large ones
)
def parent_released_before_its_children_are_durable():
    """If all nodes lose power right after the split, no checkpoint has the items.

    The children's first checkpoints are put off, since they would otherwise precede the parent's by mere order.
    """

    async def secure(_self, children):
        return not any(child.replica.lacks_state for child in children)

    def sparing_children(take):
        async def changed(self, hosted):
            birth = hosted.partition.lineage.birth
            if birth is None or hosted.partition.split or self._parts.replicas.get(birth.parent) is None:
                await take(self, hosted)

        return changed

    with replaced(Release, "secure", secure), wrapped(Checkpointing, "_take", sparing_children):
        yield


@mutant(ITEMS, "InternalServerError")
def retry_answered_with_an_error():
    """A child looks for the first answer in its own log only."""

    def without_ancestors(initialize):
        def changed(self, *arguments):
            initialize(self, *arguments)
            self._find = lambda _: None

        return changed

    with wrapped(WriteHandler, "__init__", without_ancestors):
        yield


@mutant(ITEMS, "is not linearizable")
def retry_done_twice():
    """Children inherit no operation ids."""
    with (
        replaced(children, "INHERITED", children.INHERITED - {layout.OPERATION_IDS}),
        wrapped(Deduplication, "__init__", lambda initialize: lambda *arguments: initialize(*arguments[:3])),
    ):
        yield


@mutant(ITEMS, "outside its range", **_LATE)
def key_accepted_by_both_children():
    """Children do not check their range, and a batch goes wholly to the child that owns its first key."""

    def sealed_only(check):
        return lambda request, keys, split: split and check(request, keys, split)

    with wrapped(refusals, "range_refusal", sealed_only), _redirected(storage_pb2.Writes):
        yield


@mutant(ITEMS, "is not linearizable", **_LATE)
def scan_skips_the_right_child():
    """A read that meets a split gets the left child's rows, and goes on behind the parent's range."""

    def left_only(call):
        async def changed(self, asked):
            try:
                return await call(self, asked)
            except PartitionSplitError:
                if not isinstance(asked.operation, storage_pb2.Query):
                    raise
                left = self.topology.partition_for(asked.table.id, asked.key)
                asked.partition, asked.operation.end = left.id, min(asked.operation.end, left.high)
                return await call(self, asked)

        return changed

    with wrapped(Executor, "call", left_only):
        yield


@mutant(TRANSACTIONS, "the receipts add up to")
def transaction_half_applied():
    """Children inherit no marks, so a commit finds nothing to do there."""
    with (
        replaced(children, "INHERITED", children.INHERITED - {layout.PENDING}),
        replaced(range_copy.RangeCopy, "verify", lambda _: None),
    ):
        yield


@mutant(TRANSACTIONS, "items stay marked")
def marks_left_behind():
    """Both children get all marks, and the outcome reaches only the owner of each key."""
    with replaced(range_copy, "KEYED", range_copy.KEYED - {layout.PENDING}), patch.dict(layout.ROW_KEY_OFFSETS):
        del layout.ROW_KEY_OFFSETS[layout.PENDING]
        yield


_INDEXED: Final = {
    "features": storm.Features(indexed=True),
    "weights": {"late index rows": 4.0, "hand over": 2.0, "kill node": 1.0, "broken connections": 1.0},
    "server_errors": True,
}


@mutant(ITEMS, "index by_value", **_INDEXED)
def reader_position_not_inherited():
    """A child's readers begin at the split, as if they had finished the parent."""
    with _inherited_as(b"reader ", lambda birth: birth.position.to_bytes(8, "little")):
        yield


@mutant(ITEMS, "applied index rows twice", **_INDEXED)
def index_row_applied_twice():
    """The children of an index partition forget how far each source has come."""
    with _inherited_as(b"taken ", lambda _: None):
        yield


@mutant(ITEMS, "the stream from key", features=storm.Features(streamed=True))
def child_shard_read_before_its_parents_end():
    """A child's shard names a parent in its own partition, which readers treat as expired."""

    def within_partition(parent_id):
        return lambda shard, stream, partition, _first: parent_id(shard, stream, partition, -1)

    with wrapped(shards, "_parent_id", within_partition):
        yield


def _inherited_as(prefix, value):
    def changed(birth_batch):
        def batch_of(store, birth, *rest):
            batch = birth_batch(store, birth, *rest)
            batch.meta |= {name: value(birth) for name, row in batch.meta.items() if row and name.startswith(prefix)}
            return batch

        return batch_of

    return wrapped(children, "birth_batch", changed)


def _redirected(kind):
    follows_key = Call.follows_key.fget
    return replaced(Call, "follows_key", property(lambda call: follows_key(call) or type(call.operation) is kind))
