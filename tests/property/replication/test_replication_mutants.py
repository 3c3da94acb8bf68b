"""Tests that the simulation in `worlds.replication` detects bugs in replication.

Each *mutant* is a function that patches one bug in. It may also select the faults that expose the bug. A check that no
mutant can fail proves nothing, so add a mutant here with every new rule.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.property.worlds.replication import ViolationError, World, storm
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

SEEDS = 40
Mutant = Callable[[pytest.MonkeyPatch, World], None]


def skips_the_lease_wait(patch: pytest.MonkeyPatch, world: World) -> None:
    """Let a new leader serve at once, ignoring the leases that the votes report."""
    world.faults = ("rumour",)
    patch.setattr("trizone.replication.elections.serve_from", lambda _timing, _left, now: now)


def believes_the_vote_that_asks_for_least(patch: pytest.MonkeyPatch, world: World) -> None:
    """Let a new leader serve once the old lease has expired on one voter, instead of on a majority."""
    world.faults = ("rumour",)
    patch.setattr(Ballot, "serve_from", lambda self, _membership: min(self.granted.values()))


def keeps_reading_after_an_order(patch: pytest.MonkeyPatch, world: World) -> None:
    """Let a leader serve reads after it has ordered a hand-over."""
    world.faults = ("hand over",)
    patch.setattr(
        Leadership, "serves", lambda self, applied: self.old_leases_expired and applied >= self.first_of_epoch
    )


def counts_the_lease_from_the_answer(patch: pytest.MonkeyPatch, world: World) -> None:
    """Start the lease when a heartbeat's reply arrives, instead of when the heartbeat was sent."""
    world.faults = ("freeze",)
    original = LeaderBeats.answered

    def answered(self: LeaderBeats, reply: BeatReply, now: float) -> tuple[int, ...]:
        refused = original(self, reply, now)
        if self._answered_sequence == reply.sequence:
            self._answered_sent_at = now
        return refused

    patch.setattr(LeaderBeats, "answered", answered)


def answers_for_a_leader_it_left(patch: pytest.MonkeyPatch, world: World) -> None:
    """Let a voter keep confirming the heartbeats of its former leader."""
    world.faults = ("rumour",)
    patch.setattr(FollowerBeats, "left", lambda _self, _partition: None)


def forgets_its_promise_over_a_restart(_: pytest.MonkeyPatch, world: World) -> None:
    """Let a restarted voter report that no lease is running."""
    world.faults = ("rumour",)
    world.restart_error = -1000.0


def acknowledges_before_the_flush(_: pytest.MonkeyPatch, world: World) -> None:
    """Send votes and acknowledgements before they are durable."""
    world.acknowledge_early = True


def votes_for_any_log(patch: pytest.MonkeyPatch, _: World) -> None:
    """Grant votes without comparing logs."""

    def up_to_date(_self: Elections, _request: VoteRequest) -> bool:
        return True

    patch.setattr(Elections, "_is_up_to_date", up_to_date)


def counts_its_own_unflushed_log(patch: pytest.MonkeyPatch, _: World) -> None:
    """Count the leader's unflushed entries towards the quorum."""
    original = Leadership.replicated
    patch.setattr(Leadership, "replicated", lambda self, _durable: original(self, self._log.last_position))


def applies_before_the_flush(patch: pytest.MonkeyPatch, _: World) -> None:
    """Apply committed entries before they are durable in the replica's own log."""

    def done(self: Replica, duties: EffectsBuilder) -> Effects:
        durable = self.durable
        self.durable = self.commit
        effects: Effects = original(self, duties)
        self.durable = durable
        return effects

    original: Any = transitions.finish
    patch.setattr(transitions, "finish", done)


def believes_a_commit_beyond_what_matches(patch: pytest.MonkeyPatch, _: World) -> None:
    """Let a follower commit entries that it has not matched with the leader's."""

    def hear(self: Replica, position: int) -> None:
        transitions.commit_to(self, min(position, self.last_position))

    patch.setattr(transitions, "adopt_commit", hear)


def ignores_drift(patch: pytest.MonkeyPatch, world: World) -> None:
    """Run every clock 20% fast or slow, and remove the margin for drift."""
    world.faults = ("rumour",)
    patch.setattr(Timing, "drift_margin", property(lambda _: 0.0))
    for node in world.nodes.values():
        node.rate = world.random.choice((0.8, 1.2))


def campaigns_without_its_state(patch: pytest.MonkeyPatch, world: World) -> None:
    """Let a replica campaign although it has lost its applied state."""
    world.trims = True
    world.faults = ("machine",)

    def ask_around(self: Elections, now: float, duties: EffectsBuilder) -> None:
        missing = self._state.snapshot_need
        self._state.snapshot_need = SnapshotNeed(False, None)
        original(self, now, duties)
        self._state.snapshot_need = missing

    original: Any = Elections.start_pre_vote
    patch.setattr(Elections, "start_pre_vote", ask_around)


def keeps_a_log_that_parted_from_the_snapshot(patch: pytest.MonkeyPatch, world: World) -> None:
    """Keep a follower's entries after an installed snapshot, even if its log conflicts with the snapshot."""
    world.trims = True
    world.faults = ("isolate", "crash")

    def install(self: SnapshotRules, position: int, epoch: int, membership: Membership) -> Effects:
        if position <= self._state.last_position:
            epoch = self._state.epoch_at(position) or epoch
        effects: Effects = original(self, position, epoch, membership)
        return effects

    original: Any = SnapshotRules.install
    patch.setattr(SnapshotRules, "install", install)


MUTANTS: list[Mutant] = [
    skips_the_lease_wait,
    keeps_reading_after_an_order,
    counts_the_lease_from_the_answer,
    answers_for_a_leader_it_left,
    forgets_its_promise_over_a_restart,
    acknowledges_before_the_flush,
    votes_for_any_log,
    counts_its_own_unflushed_log,
    applies_before_the_flush,
    believes_a_commit_beyond_what_matches,
    ignores_drift,
    campaigns_without_its_state,
    keeps_a_log_that_parted_from_the_snapshot,
]


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.__name__)
def test_the_simulation_detects_the_mutant(mutant: Mutant, monkeypatch: pytest.MonkeyPatch) -> None:
    """At least one seed must fail a check of the simulation, or an assertion in the product."""
    for seed in range(SEEDS):
        try:
            storm(seed, 3, lambda world: mutant(monkeypatch, world))
        except (ViolationError, AssertionError) as error:
            print(seed, error)
            return
    pytest.fail(f"{mutant.__name__} went unnoticed in {SEEDS} histories")
