"""Tests membership changes: their steps, their encoding, their history in a log, and joint consensus."""

import pytest

from trizone.replication.changes import AddLearner, Change, Promote, RemoveLearner, apply_change, leave_joint
from trizone.replication.history import History
from trizone.replication.membership import UNKNOWN, Member, Membership
from trizone.replication.messages import MEMBERSHIP, Entry
from trizone.replication.quorum import is_majority, reached_by_majority

MEMBERS = (Member(1, 101), Member(2, 102), Member(3, 103))
THREE = Membership((1, 2, 3), 1, MEMBERS)
FOUR = Member(4, 104)
JOINT = Membership((1, 2, 4), 3, (*MEMBERS, FOUR), (1, 2, 3))


def test_a_voter_is_replaced_through_a_learner_and_a_joint_membership() -> None:
    """Each of the three steps has its own version."""
    filling = apply_change(THREE, AddLearner(FOUR))
    assert (filling.version, filling.voters, filling.learners) == (2, (1, 2, 3), (4,))
    joint = apply_change(filling, Promote((1, 2, 4)))
    assert joint == JOINT
    assert joint.joint
    assert joint.learners == ()
    assert leave_joint(joint) == Membership((1, 2, 4), 4, (MEMBERS[0], MEMBERS[1], FOUR))


def test_learners_stay_when_a_joint_membership_is_left() -> None:
    """A learner is a member that votes in neither the old nor the new set."""
    joint = Membership((1, 2), 5, (*MEMBERS, FOUR), (1, 2, 3))
    assert leave_joint(joint).learners == (4,)


@pytest.mark.parametrize(
    ("membership", "change", "message"),
    [
        (JOINT, AddLearner(Member(5, 105)), "joint"),
        (THREE, AddLearner(Member(3, 109)), "member already"),
        (THREE, AddLearner(Member(5, 103)), "has a member already"),
        (THREE, RemoveLearner(3), "no learner"),
        (THREE, Promote((1, 2, 5)), "only members"),
        (THREE, Promote((3, 2, 1)), "voters already"),
        (Membership((1, 2), 1, (Member(1, 101), Member(2, 102, log_only=True))), Promote((2,)), "full voter"),
    ],
)
def test_an_impossible_change_is_refused(membership: Membership, change: Change, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        apply_change(membership, change)


@pytest.mark.parametrize("membership", [UNKNOWN, THREE, JOINT, Membership((7,), 2**40, (Member(7, 2**63, True),))])
def test_encoding_preserves_nodes_old_voters_and_log_replicas(membership: Membership) -> None:
    assert Membership.decode(membership.encode()) == membership


def test_a_joint_membership_needs_majorities_of_the_old_and_the_new_voters() -> None:
    assert is_majority(JOINT, {1, 2})
    assert not is_majority(JOINT, {1, 4})
    assert not is_majority(JOINT, {2, 3})
    assert is_majority(JOINT, {1, 3, 4})
    assert reached_by_majority(JOINT, {1: 9, 2: 5, 3: 9, 4: 3}.__getitem__) == 5
    assert not is_majority(UNKNOWN, {1})


def test_history_tracks_the_membership_at_each_log_position() -> None:
    """The latest membership applies. Truncating its entry reverts it, but trimming the log's start does not."""
    second = apply_change(THREE, AddLearner(FOUR))
    third = JOINT
    history = History([(0, THREE)])
    assert history.append([Entry(1, 4, second.encode(), MEMBERSHIP), Entry(1, 5, b"x")])
    assert not history.append([Entry(1, 6, b"y")])
    assert history.append([Entry(1, 7, third.encode(), MEMBERSHIP)])
    assert (history.current, history.position) == (third, 7)
    assert [history.at(position) for position in (0, 3, 4, 6, 7)] == [THREE, THREE, second, second, third]
    assert history.cut(7)
    assert not history.cut(5)
    assert (history.current, history.position) == (second, 4)
    history.forget(5)
    assert not history.cut(1)
    assert history.current == second
    history.restart(20, third)
    assert (history.current, history.position, history.at(20)) == (third, 20, third)
