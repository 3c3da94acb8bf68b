"""Tests that the simulation in `worlds.membership` detects bugs in membership changes.

Each mutant patches one bug into the product. Its plan may select the faults that expose the bug.
"""

from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

from msgspec import structs

from tests.property.worlds.membership import storm
from tests.property.worlds.replication import world_with
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from trizone.replication import quorum, transitions
from trizone.replication.effects import Effects, EffectsBuilder
from trizone.replication.elections import Elections
from trizone.replication.history import History
from trizone.replication.leadership import Leadership
from trizone.replication.membership import Membership
from trizone.replication.messages import Append, AppendReply, Message
from trizone.replication.replica import Replica

MUTANTS = Mutants(lambda seed, prepare: storm(seed, 3, prepare), seeds=range(40))


@contextmanager
def _patch_majorities(seen: Callable[[Membership], Membership]):
    """Compute all majorities from `seen(membership)` instead of the real membership."""
    reached = quorum.reached_by_majority
    majority = quorum.is_majority
    with (
        replaced(
            "trizone.replication.leadership",
            "reached_by_majority",
            lambda membership, of: reached(seen(membership), of),
        ),
        replaced(
            "trizone.replication.election",
            "is_majority",
            lambda membership, granted: majority(seen(membership), granted),
        ),
    ):
        yield


@MUTANTS.register(world_with(), "is committed and on the disks of")
def counts_one_majority_of_a_joint_change():
    """Ignore the old voters of a joint membership."""
    with _patch_majorities(lambda membership: replace(membership, old_voters=())):
        yield


@MUTANTS.register(world_with(), "is committed and on the disks of")
def counts_learners():
    """Count learners as voters."""
    with _patch_majorities(lambda membership: replace(membership, voters=(*membership.voters, *membership.learners))):
        yield


@MUTANTS.register(world_with(faults=("isolate",)), "is committed and on the disks of")
def takes_an_old_replicas_acknowledgement_for_its_successors():
    """Let any replica on a node accept and acknowledge an Append that is addressed to another."""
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

    with replaced(Replica, "step", step):
        yield


@MUTANTS.register(world_with(faults=("isolate", "freeze", "rumour")), "without being a voter")
def campaigns_without_being_a_voter():
    """Let learners and removed replicas campaign."""
    with replaced(Elections, "may_campaign", lambda self: not self._state.snapshot_need.lacks_state):
        yield


@MUTANTS.register(world_with(), "a membership that its log does not hold")
def keeps_a_membership_that_was_replaced():
    """Keep a membership in force after its log entry is overwritten."""
    with replaced(History, "cut", lambda _self, _position: False):
        yield


@MUTANTS.register(world_with(faults=("isolate", "crash")), "lacks committed entries")
def leaves_a_joint_membership_before_it_is_committed():
    """Switch to the new voters without a joint phase."""
    original: Any = transitions.append_membership

    def append(self: Replica, membership: Membership, duties: EffectsBuilder) -> None:
        original(self, replace(membership, old_voters=()), duties)

    with replaced(transitions, "append_membership", append):
        yield


@MUTANTS.register(world_with(), "serves without a state|may read")
def serves_without_a_state():
    """Let an elected log replica, which has no items, serve instead of handing over."""
    with (
        replaced(Leadership, "serves", lambda self, _applied: self.old_leases_expired),
        replaced(Leadership, "caught_up_voter", lambda _self: 0),
    ):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS
