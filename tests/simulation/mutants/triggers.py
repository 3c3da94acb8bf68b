"""Ways in which checkpoints, lineage and leases of triggers could be wrong. The simulation must find each."""

from dataclasses import replace
from typing import Final

from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.triggers import TriggersPlan, run_triggers
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from trizone.cluster.consumer.lease import Lease
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.cluster.consumer.shard_worker import ShardWorker
from trizone.cluster.consumer.term import Term
from trizone.dynamo.triggers import batches
from trizone.dynamo.triggers.cursor import FINISHED, ShardCursor
from trizone.dynamo.triggers.delivery import Delivery

SPLITTING: Final = TriggersPlan(
    seconds=8.0,
    think=(0.005, 0.08),
    shape=Shape(partitions=1, split_pause=(0.5, 2.5)),
    weights={"lost clients": 1.0},
    small_stores=True,
    mappings=({"batch_size": 2},),
    update_pause=0.7,
)
KILLS: Final = replace(SPLITTING, seconds=12.0, weights={"kill router": 1.0}, pause=(1.0, 4.0), update_pause=3.0)


MUTANTS: Final = Mutants(run_triggers, seeds=range(1, 31))


def mutant(plan, symptom, **options):
    """Register a mutant with the plan and the mapping's options that bring it out."""
    return MUTANTS.register(replace(plan, mappings=({**plan.mappings[0], **options},)), symptom)


def _checkpoint(position):
    """After each step, the checkpoint is `position(worker)` unless that is None."""

    def moved(advance):
        def changed(self):
            advance(self)
            if (wrong := position(self)) is not None:
                self._term.cursor.positions[self._shard] = wrong

        return changed

    return wrapped(ShardWorker, "_advance", moved)


@mutant(KILLS, "was missed")
def checkpoint_of_what_was_read():
    """The checkpoint passes records that still wait for their call."""
    with _checkpoint(lambda worker: None if worker._next == FINISHED else worker._next):
        yield


@mutant(SPLITTING, "was missed", parallelization=3, batch_size=5)
def checkpoint_of_the_fastest_lane():
    with _checkpoint(lambda worker: max((each.sequence for each in worker._round.values()), default=None)):
        yield


@mutant(SPLITTING, "was missed", tumbling_window_s=2)
def checkpoint_inside_a_window():
    """The next owner has lost the state of the records before it."""
    with _checkpoint(lambda worker: worker._pending[0].sequence if worker._pending else None):
        yield


@mutant(KILLS, "repeated after a takeover")
def next_round_before_the_checkpoint_is_stored():
    async def saved(self):
        if not self.is_held:
            await self._next_save.wait()

    with replaced(Lease, "saved", saved):
        yield


@mutant(SPLITTING, "out of order")
def child_before_its_parent():
    with replaced(ShardCursor, "ready", ShardCursor.unfinished):
        yield


@mutant(SPLITTING, "was missed")
def closed_shard_taken_for_finished():
    """A parent counts as done once its children are listed."""

    def hasty(update):
        def changed(self, shards):
            self.positions |= {shard.parent: FINISHED for shard in shards if shard.parent}
            update(self, shards)

        return changed

    with wrapped(ShardCursor, "update", hasty):
        yield


@mutant(KILLS, "was missed")
def child_starts_at_its_head():
    def from_latest(update):
        def changed(self, shards):
            update(self, shards)
            ready = self.ready()
            for shard in shards:
                if shard.id in ready and shard.head != FINISHED:
                    self.positions.setdefault(shard.id, shard.head)

        return changed

    with wrapped(ShardCursor, "update", from_latest):
        yield


@mutant(SPLITTING, "has not caught up")
def finished_parent_forgotten():
    """The mark goes once the shard has children, which have no positions yet. The parent is read again and again."""

    def forgetful(update):
        def changed(self, shards):
            parents = {shard.parent for shard in shards}
            self.positions = {id_: at for id_, at in self.positions.items() if at != FINISHED or id_ not in parents}
            update(self, shards)

        return changed

    with wrapped(ShardCursor, "update", forgetful):
        yield


@mutant(SPLITTING, "two owners")
def lease_without_an_owner():
    """Every router takes the lease at once, and every save succeeds."""

    def unconditional(put):
        async def changed(self, progress, *_):
            return await put(self, progress, "attribute_exists(version) OR attribute_not_exists(body)")

        return changed

    with (
        wrapped(ProgressTable, "_put_progress", unconditional),
        replaced("trizone.cluster.consumer.lease", "TAKEOVER_S", -9),
    ):
        yield


@mutant(SPLITTING, "out of order", parallelization=3, batch_size=5)
def lanes_by_record_instead_of_item():
    def by_time(records, count):
        return batches.lanes(
            [batches.Record(*(e.sequence, e.time_ms, at, e.json)) for at, e in enumerate(records)], count
        )

    with replaced("trizone.cluster.consumer.shard_worker", "lanes", by_time):
        yield


@mutant(SPLITTING, "attempts", retries_max=1)
def attempts_counted_wrongly():
    def forgetful(after):
        def changed(self, outcome, now_ms):
            if self._parts[0].attempts and not self.pause_s > 0.05:
                self._parts[0].attempts = 0
            return after(self, outcome, now_ms)

        return changed

    with wrapped(Delivery, "after", forgetful):
        yield


@mutant(SPLITTING, "was missed", retries_max=0)
def records_dropped_without_a_failure_record():
    async def forget(*_):
        pass

    with replaced(ProgressTable, "add_failure", forget):
        yield


@mutant(SPLITTING, "passed the filters", events=("INSERT",))
def filters_ignored():
    def unfiltered(initialize):
        def changed(self, *arguments):
            initialize(self, *arguments)
            self._matches = None

        return changed

    with wrapped(Term, "__init__", unfiltered):
        yield
