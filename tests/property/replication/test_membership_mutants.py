"""Tests that the simulation in `worlds.membership` detects bugs in membership changes.

Each *mutant* is a function that patches one bug into the product. It may also select the faults that expose the bug.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any

import pytest
from msgspec import structs

from tests.property.worlds.membership import MembershipWorld, storm
from tests.property.worlds.replication import ViolationError
from trizone.replication import quorum, transitions
from trizone.replication.effects import Effects, EffectsBuilder
from trizone.replication.elections import Elections
from trizone.replication.history import History
from trizone.replication.leadership import Leadership
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, AppendReply, Message
from trizone.replication.replica import Replica

SEEDS = 40
Mutant = Callable[[pytest.MonkeyPatch, MembershipWorld], None]


def _patch_majorities(patch: pytest.MonkeyPatch, seen: Callable[[Membership], Membership]) -> None:
    """Compute all majorities from `seen(membership)` instead of the real membership."""
    reached = quorum.reached_by_majority
    majority = quorum.is_majority
    patch.setattr(
        "trizone.replication.leadership.reached_by_majority", lambda membership, of: reached(seen(membership), of)
    )
    patch.setattr(
        "trizone.replication.election.is_majority", lambda membership, granted: majority(seen(membership), granted)
    )


def counts_one_majority_of_a_joint_change(patch: pytest.MonkeyPatch, _: MembershipWorld) -> None:
    """Ignore the old voters of a joint membership."""
    _patch_majorities(patch, lambda membership: replace(membership, old_voters=()))


def counts_learners(patch: pytest.MonkeyPatch, _: MembershipWorld) -> None:
    """Count learners as voters."""
    _patch_majorities(patch, lambda membership: replace(membership, voters=(*membership.voters, *membership.learners)))


def takes_an_old_replicas_acknowledgement_for_its_successors(patch: pytest.MonkeyPatch, world: MembershipWorld) -> None:
    """Let any replica on a node accept and acknowledge an Append that is addressed to another."""
    world.faults = ("isolate",)
    original = Replica.step

    def step(self: Replica, message: Message, now: float) -> Effects:
        if not isinstance(message, Append):
            return original(self, message, now)
        effects = original(self, structs.replace(message, to=self.replica), now)
        answers = tuple(
            structs.replace(answer, sender=message.to) if isinstance(answer, AppendReply) else answer
            for answer in effects.send_after_flush
        )
        return structs.replace(effects, send_after_flush=answers)

    patch.setattr(Replica, "step", step)


def campaigns_without_being_a_voter(patch: pytest.MonkeyPatch, world: MembershipWorld) -> None:
    """Let learners and removed replicas campaign."""
    world.faults = ("isolate", "freeze", "rumour")
    patch.setattr(Elections, "may_campaign", lambda self: not self._state.snapshot_need.lacks_state)


def keeps_a_membership_that_was_replaced(patch: pytest.MonkeyPatch, _: MembershipWorld) -> None:
    """Keep a membership in force after its log entry is overwritten."""
    patch.setattr(History, "cut", lambda _self, _position: False)


def leaves_a_joint_membership_before_it_is_committed(patch: pytest.MonkeyPatch, world: MembershipWorld) -> None:
    """Switch to the new voters without a joint phase."""
    world.faults = ("isolate", "crash")
    original: Any = transitions.append_membership

    def append(self: Replica, membership: Membership, duties: EffectsBuilder) -> None:
        original(self, replace(membership, old_voters=()), duties)

    patch.setattr(transitions, "append_membership", append)


def serves_without_a_state(patch: pytest.MonkeyPatch, _: MembershipWorld) -> None:
    """Let an elected log replica, which has no items, serve instead of handing over."""
    patch.setattr(Leadership, "serves", lambda self, _applied: self.old_leases_expired)
    patch.setattr(Leadership, "caught_up_voter", lambda _self: 0)


MUTANTS: list[Mutant] = [
    counts_one_majority_of_a_joint_change,
    counts_learners,
    takes_an_old_replicas_acknowledgement_for_its_successors,
    campaigns_without_being_a_voter,
    keeps_a_membership_that_was_replaced,
    leaves_a_joint_membership_before_it_is_committed,
    serves_without_a_state,
]


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.__name__)
def test_the_simulation_detects_the_mutant(mutant: Mutant, monkeypatch: pytest.MonkeyPatch) -> None:
    """At least one seed must fail a check of the simulation, or an assertion in the product."""
    for seed in range(SEEDS):
        with monkeypatch.context() as patch:
            try:
                storm(seed, 3, partial(mutant, patch))
            except (ViolationError, AssertionError) as error:
                print(seed, error)
                return
    pytest.fail(f"{mutant.__name__} went unnoticed in {SEEDS} histories")
