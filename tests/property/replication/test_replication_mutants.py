"""Tests that the simulation in `worlds.replication` detects bugs in replication.

Each mutant patches one bug in. Its plan may select the faults that expose the bug. A check that no
mutant can fail proves nothing, so add a mutant here with every new rule.
"""

from typing import Any

from tests.property.worlds.replication import World, storm, world_with
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from trizone.replication import transitions
from trizone.replication.effects import Effects, EffectsBuilder
from trizone.replication.election import Ballot
from trizone.replication.elections import Elections
from trizone.replication.heartbeats import BeatReply, FollowerBeats, LeaderBeats
from trizone.replication.leadership import Leadership
from trizone.replication.membership import Membership
from trizone.replication.messages import VoteRequest
from trizone.replication.missing import SnapshotNeed
from trizone.replication.replica import Replica
from trizone.replication.snapshots import SnapshotRules
from trizone.replication.timing import Timing

MUTANTS = Mutants(lambda seed, prepare: storm(seed, 3, prepare), seeds=range(40))


@MUTANTS.register(world_with(faults=("rumour",)), "may read")
def skips_the_lease_wait():
    """Let a new leader serve at once, ignoring the leases that the votes report."""
    with replaced("trizone.replication.elections", "serve_from", lambda _timing, _left, now: now):
        yield


@MUTANTS.register(world_with(faults=("rumour",)), "may read")
def believes_the_vote_that_asks_for_least():
    """Let a new leader serve once the old lease has expired on one voter, instead of on a majority."""
    with replaced(Ballot, "serve_from", lambda self, _membership: min(self.granted.values())):
        yield


@MUTANTS.register(world_with(faults=("hand over",)), "may read")
def keeps_reading_after_an_order():
    """Let a leader serve reads after it has ordered a hand-over."""
    with replaced(
        Leadership, "serves", lambda self, applied: self.old_leases_expired and applied >= self.first_of_epoch
    ):
        yield


@MUTANTS.register(world_with(faults=("freeze",)), "may read")
def counts_the_lease_from_the_answer():
    """Start the lease when a heartbeat's reply arrives, instead of when the heartbeat was sent."""
    original = LeaderBeats.answered

    def answered(self: LeaderBeats, reply: BeatReply, now: float) -> tuple[int, ...]:
        refused = original(self, reply, now)
        if self._answered_sequence == reply.sequence:
            self._confirmed_at = now
        return refused

    with replaced(LeaderBeats, "answered", answered):
        yield


@MUTANTS.register(world_with(faults=("rumour",)), "may read")
def answers_for_a_leader_it_left():
    """Let a voter keep confirming the heartbeats of its former leader."""
    with replaced(FollowerBeats, "left", lambda _self, _partition: None):
        yield


# These two bugs are in the code around the core, which the world provides.
MUTANTS.add("forgets its promise over a restart", world_with(faults=("rumour",), restart_error=-1000.0), "may read")
MUTANTS.add("acknowledges before the flush", world_with(acknowledge_early=True), "is committed and on the disks of")


@MUTANTS.register(world_with(), "lacks committed entries")
def votes_for_any_log():
    """Grant votes without comparing logs."""

    def up_to_date(_self: Elections, _request: VoteRequest) -> bool:
        return True

    with replaced(Elections, "_is_up_to_date", up_to_date):
        yield


@MUTANTS.register(world_with(), "is committed and on the disks of")
def counts_its_own_unflushed_log():
    """Count the leader's unflushed entries towards the quorum."""
    original = Leadership.replicated
    with replaced(Leadership, "replicated", lambda self, _durable: original(self, self._log.last_position)):
        yield


@MUTANTS.register(world_with(), "applied what its disk does not hold")
def applies_before_the_flush():
    """Apply committed entries before they are durable in the replica's own log."""

    def done(self: Replica, duties: EffectsBuilder) -> Effects:
        durable = self.durable
        self.durable = self.commit
        effects: Effects = original(self, duties)
        self.durable = durable
        return effects

    original: Any = transitions.finish
    with replaced(transitions, "finish", done):
        yield


@MUTANTS.register(world_with(), "has another committed log")
def believes_a_commit_beyond_what_matches():
    """Let a follower commit entries that it has not matched with the leader's."""

    def hear(self: Replica, position: int) -> None:
        transitions.commit_to(self, min(position, self.last_position))

    with replaced(transitions, "adopt_commit", hear):
        yield


def _with_drifting_clocks(world: World) -> None:
    world.faults = ("rumour",)
    for node in world.nodes.values():
        node.rate = world.random.choice((0.8, 1.2))


@MUTANTS.register(_with_drifting_clocks, "may read")
def ignores_drift():
    """Run every clock 20% fast or slow, and remove the margin for drift."""
    with replaced(Timing, "drift_margin", property(lambda _: 0.0)):
        yield


@MUTANTS.register(world_with(trims=True, faults=("machine",)), "leads without its state")
def campaigns_without_its_state():
    """Let a replica campaign although it has lost its applied state."""

    def ask_around(self: Elections, now: float, duties: EffectsBuilder) -> None:
        missing = self._state.snapshot_need
        self._state.snapshot_need = SnapshotNeed(False, None)
        original(self, now, duties)
        self._state.snapshot_need = missing

    original: Any = Elections.start_pre_vote
    with replaced(Elections, "start_pre_vote", ask_around):
        yield


@MUTANTS.register(world_with(trims=True, faults=("isolate", "crash")), "has another committed log")
def keeps_a_log_that_parted_from_the_snapshot():
    """Keep a follower's entries after an installed snapshot, even if its log conflicts with the snapshot."""

    def install(self: SnapshotRules, position: int, epoch: int, membership: Membership) -> Effects:
        if position <= self._state.last_position:
            epoch = self._state.epoch_at(position) or epoch
        effects: Effects = original(self, position, epoch, membership)
        return effects

    original: Any = SnapshotRules.install
    with replaced(SnapshotRules, "install", install):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS
