"""More broken rules for the simulation to find: those of logs, stores, stops and schemas, and of global indexes."""

from collections.abc import Iterator
from copy import replace
from typing import Any, Final

from tests.simulation.harness.shape import TRIMMING, Shape
from tests.simulation.harness.stores import WatchedStores
from tests.simulation.mutants.replication import (
    CRASHES,
    ELECTIONS,
    FORGOTTEN_OPERATION,
    FORGOTTEN_VOTE,
    LOST_ENTRY,
    SPLITS,
    UNEQUAL_REPLICAS,
    mutant,
)
from tests.simulation.scenarios.storm import Features
from tests.support.mutants.patches import replaced, wrapped
from trizone.dynamo.table import encode_table
from trizone.replication.messages import Entry
from trizone.storagenode.log import records
from trizone.storagenode.log.frame_files import FrameFiles
from trizone.storagenode.replicas.apply_queue import ApplyQueue
from trizone.storagenode.replicas.registry import Replicas
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.state.in_flight import InFlight
from trizone.storagenode.state.index_rows import IndexRows
from trizone.storagenode.storage.checkpoints import record
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.lmdb_generation import LmdbGeneration
from trizone.storagenode.storage.lmdb_store import LmdbStore
from trizone.storagenode.storage.write_batch import EMPTY

_DAMAGED_STORE: Final = f"has a broken tree|nothing had damaged them|is still damaged|{UNEQUAL_REPLICAS}"
_WRONG_INDEX: Final = r"applied index rows twice|^index \S+ .* at "
TRIMS: Final = Shape(partitions=1, settings={**TRIMMING, "log_keep_seconds": 0.5})
_RESTARTS: Final = {"kill all nodes": 3.0, "power loss everywhere": 3.0, **ELECTIONS}


# --- the log ---


@mutant(FORGOTTEN_VOTE, _RESTARTS, shape=TRIMS)
def trim_drops_the_vote() -> Iterator[None]:
    """A new segment begins without the epochs and votes of the partitions."""

    def without(record_type: int, *arguments: Any) -> bytes:
        return b"" if record_type == records.HARD_STATE else records.frame_record(record_type, *arguments)

    with replaced("trizone.storagenode.log.index", "frame_record", without):
        yield


@mutant(
    f"is not whole, but later ones are there|{LOST_ENTRY}",  # a start syncs a new batch, so the lost one leaves a hole
    {"witness forgets what it could not sync": 1.0},
    clients=20,
    think=(0.02, 0.2),
    pause=(2.0, 5.0),
)
def count_the_tail_before_it_is_synced() -> Iterator[None]:
    """What a start finds at the end of the log counts, whether it is on the disk or was only about to get there."""
    with replaced(FrameFiles, "rewrite_tail", lambda _self, _found: None):
        yield


# --- generations and checkpoints ---


@mutant(
    FORGOTTEN_OPERATION,
    {"wiped disk": 4.0, "slow network": 2.0, "hand over": 3.0},
    shape=TRIMS,
    clients=10,
)
def operation_ids_left_out_of_a_new_generation() -> Iterator[None]:
    """Whoever starts from a peer's file does what was done before once more."""
    restored_at: dict[LmdbStore, int] = {}
    swap, read = LmdbGeneration.swap, LmdbStore.operation_ids

    def noting(self: LmdbGeneration, into: LmdbStore) -> None:
        swap(self, into)
        restored_at[into] = into.applied().position

    def later_ids(self: LmdbStore, first_position: int = 0) -> Any:
        return read(self, max(first_position, restored_at.get(self, -1) + 1))

    with replaced(LmdbGeneration, "swap", noting), replaced(LmdbStore, "operation_ids", later_ids):
        yield


@mutant(
    "a power cut would lose partition",
    {**CRASHES, "power loss everywhere": 4.0, "isolate": 2.0},
    shape=TRIMS,
    clients=10,
)
def checkpoint_without_its_position() -> Iterator[None]:
    """A checkpoint is said to reach further in the log than the state that it has pinned."""

    def make(begin: Any) -> Any:
        return lambda self, applied=EMPTY: begin(self, replace(applied, position=applied.position + 20))

    with wrapped(Checkpoints, "begin", make):
        yield


# --- stops ---


@mutant(_DAMAGED_STORE, {"stop, then power loss": 4.0, "isolate": 2.0, "two sides": 1.0}, clients=10)
def clean_file_before_the_sync() -> Iterator[None]:
    """A node that stops says that its stores are whole before they are on the disk."""
    with replaced(Replicas, "sync", lambda _self: True), wrapped(WatchedStores, "open", _checking_the_tree):
        yield


def _checking_the_tree(open_store: Any) -> Any:
    """Check the stores without a checkpoint too, which no start rolls back."""

    def opened(self: WatchedStores, partition: int, replica: int) -> LmdbStore:
        if self.exists(partition, replica):
            self.check_tree(partition, replica)
        return open_store(self, partition, replica)

    return opened


_POWER_CUTS: Final = {"power loss": 4.0, "power loss everywhere": 3.0, "kill node": 2.0}


@mutant(_DAMAGED_STORE, _POWER_CUTS, clients=10)
def checkpoint_before_the_sync() -> Iterator[None]:
    """A store records a state whose pages are not on the disk."""
    with (
        replaced(Checkpoints, "_sync_file", lambda _self: None),
        replaced(record, "read_roots", lambda *_: b""),
    ):
        yield


@mutant(_DAMAGED_STORE, _POWER_CUTS, clients=10)
def checkpoint_without_a_rollback() -> Iterator[None]:
    """After a power cut, a store that has a checkpoint is used as it is."""
    with replaced(record, "write_metas", lambda *_: None):
        yield


# --- schemas and indexes ---


@mutant(
    "was applied before|differ in their schema", {**SPLITS, **CRASHES}, features=Features(indexed=True, reshaped=True)
)
def apply_reads_the_catalog() -> Iterator[None]:
    """A new schema takes effect as the catalog has it by then, not as the log says."""

    def make(apply: Any) -> Any:
        def applied(self: ApplyQueue, entries: tuple[Entry, ...]) -> None:
            wanted = self._hosted().proposals.wanted_schema
            if wanted is not None:
                newest = commands.encode_schema(encode_table(wanted))
                entries = tuple(
                    Entry(entry.epoch, entry.position, newest, entry.kind) if _is_schema(entry) else entry
                    for entry in entries
                )
            apply(self, entries)

        return applied

    with wrapped(ApplyQueue, "commit", make):
        yield


def _is_schema(entry: Entry) -> bool:
    return bool(entry.payload) and isinstance(commands.decode(entry.payload), commands.SchemaCommand)


@mutant(_WRONG_INDEX, {**SPLITS, "slow network": 3.0, "slow machine": 3.0}, features=Features(indexed=True))
def put_after_delete_by_a_stopped_propagator() -> Iterator[None]:
    """A partition of an index takes whatever comes, though it has taken something later of the same source."""

    class Everything(InFlight[int, Any]):
        def get(self, *_: Any) -> Any:
            return (0, 0)

    def make(decide: Any) -> Any:
        def decided(self: IndexRows, *arguments: Any) -> Any:
            self._in_flight = Everything()
            return decide(self, *arguments)

        return decided

    with wrapped(IndexRows, "decide", make):
        yield
