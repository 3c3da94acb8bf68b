"""Tests the building blocks of a replica: quorums, membership, timing, the log, and a follower's `Progress`."""

from itertools import product
from random import Random

import pytest

from trizone.replication.log import ENTRY_OVERHEAD, Log, LogSummary
from trizone.replication.membership import Membership
from trizone.replication.messages import Entry
from trizone.replication.progress import Progress
from trizone.replication.quorum import is_majority, reached_by_majority
from trizone.replication.timing import Timing


def test_reached_by_majority_is_the_greatest_value_that_more_than_half_have_reached() -> None:
    """Try every assignment of four values to up to five voters."""
    for size in range(1, 6):
        membership = Membership(tuple(range(1, size + 1)))
        for values in product(range(4), repeat=size):
            best = max(value for value in range(4) if 2 * sum(other >= value for other in values) > size)
            assert reached_by_majority(membership, lambda voter, at=values: at[voter - 1]) == best  # type: ignore[misc]


@pytest.mark.parametrize(("replicas", "expected"), [({1}, False), ({1, 9}, False), ({1, 3}, True), ({1, 2, 3}, True)])
def test_majority_counts_voters_only(replicas: set[int], expected: bool) -> None:
    """Non-members do not vote."""
    assert is_majority(Membership((1, 2, 3)), replicas) is expected


@pytest.mark.parametrize("membership", [Membership((1,)), Membership((5, 2**63, 7), version=2**40)])
def test_membership_survives_encoding(membership: Membership) -> None:
    assert Membership.decode(membership.encode()) == membership


@pytest.mark.parametrize("data", [b"", b"\x03" + Membership((1, 2)).encode()[1:], Membership((1, 2)).encode() + b"x"])
def test_membership_refuses_malformed_bytes(data: bytes) -> None:
    with pytest.raises(ValueError, match="membership"):
        Membership.decode(data)


@pytest.mark.parametrize("voters", [(1, 1), (0, 1)])
def test_membership_needs_distinct_nonzero_voters(voters: tuple[int, ...]) -> None:
    """The id 0 is reserved for "no replica"."""
    with pytest.raises(ValueError, match="voters"):
        Membership(voters)


def test_drift_margin_covers_the_worst_clocks() -> None:
    """A slow leader, a fast voter and a fast successor: the wait ends, in real time, when the old lease does."""
    timing = Timing(drift=0.05)
    answered = 0.2  # real seconds between the beat and the vote
    left = timing.lease - answered * (1 + timing.drift)
    waited = (left + timing.drift_margin) / (1 + timing.drift)
    assert answered + waited == pytest.approx(timing.lease / (1 - timing.drift))


@pytest.mark.parametrize("bad", [{"lease": 0.1}, {"election_min": 0.5}, {"election_max": 0.6}, {"drift": 1.0}])
def test_timing_refuses_inconsistent_values(bad: dict[str, float]) -> None:
    """Safety rests on lease < election timeout."""
    with pytest.raises(ValueError, match=r"must hold|fraction"):
        Timing(**bad)


def entries(*epochs: int, first: int = 1) -> list[Entry]:
    """Return one entry for each given epoch, at consecutive positions from `first`."""
    return [Entry(epoch, first + index, b"%d" % epoch) for index, epoch in enumerate(epochs)]


def test_log_matches_a_plain_list_after_random_appends_cuts_and_evictions() -> None:
    """`model` is the plain list, and `first_in_memory` is the first position that should still be in memory."""
    random = Random(5)
    log = Log(LogSummary())
    model: list[Entry] = []
    epoch = 1
    first_in_memory = 1
    for _ in range(3000):
        if random.random() < 0.2:
            epoch += 1
        if model and random.random() < 0.2:
            position = random.randint(max(1, len(model) - 5), len(model))
            log.cut(position)
            del model[position - 1 :]
            first_in_memory = min(first_in_memory, position)
            epoch += 1
        elif random.random() < 0.2:
            upto = random.randint(0, len(model))
            log.forget(upto)
            first_in_memory = max(first_in_memory, upto + 1)
        else:
            more = entries(*[epoch] * random.randint(1, 4), first=len(model) + 1)
            log.append(more)
            model += more
        kept = model[first_in_memory - 1 :]
        assert (log.last_position, log.last_epoch) == (len(model), model[-1].epoch if model else 0)
        assert log.memory_first == first_in_memory
        assert log.between(first_in_memory, len(model)) == tuple(kept)
        assert log.memory_bytes == sum(len(entry.payload) + ENTRY_OVERHEAD for entry in kept)
        for position in {1, len(model) // 2, len(model)} - {0}:
            if position <= len(model):
                assert log.epoch_at(position) == model[position - 1].epoch
        bound = random.randint(0, epoch)
        last = random.randint(0, len(model))
        within_bound = [entry.position for entry in model[:last] if entry.epoch <= bound]
        assert log.last_not_above(last, bound) == max(within_bound, default=0)
    assert log.epoch_at(0) == 0
    assert log.epoch_at(len(model) + 1) is None


def test_take_returns_the_entries_that_fit_and_at_least_one() -> None:
    log = Log(LogSummary())
    log.append(entries(1, 1, 1))
    one = 1 + ENTRY_OVERHEAD
    assert [len(log.take(1, size)) for size in (0, one, 2 * one - 1, 2 * one, 99 * one)] == [1, 1, 1, 2, 3]


def test_shrink_evicts_the_oldest_entries_but_only_applied_ones() -> None:
    """`upto` is the last position that may be evicted."""
    log = Log(LogSummary())
    log.append(entries(1, 1, 1, 1))
    log.shrink(2 * (1 + ENTRY_OVERHEAD), upto=4)
    assert log.memory_first == 3
    log.shrink(0, upto=3)
    assert log.memory_first == 4


def test_trimmed_log_knows_the_epoch_before_it() -> None:
    """The snapshot's position and epoch are what the first entry follows."""
    log = Log(LogSummary(last_position=12, spans=((3, 9), (4, 11)), first_position=10))
    assert [log.epoch_at(position) for position in (8, 9, 10, 11, 12)] == [None, 3, 3, 4, 4]


@pytest.mark.parametrize("bad", [entries(2, first=3), entries(1, first=2)])
def test_log_refuses_a_gap_or_a_falling_epoch(bad: list[Entry]) -> None:
    log = Log(LogSummary())
    log.append(entries(2))
    with pytest.raises(AssertionError):
        log.append(bad)


def test_progress_keeps_its_match_after_a_late_refusal() -> None:
    """A late refusal may ask for less than is known to match; it does not get it."""
    progress = Progress(next=11)
    progress.record_sent(14)
    assert progress.record_acceptance(14)
    progress.record_rejection(3)
    assert (progress.match, progress.next, progress.state) == (14, 15, "probing")
    assert not progress.record_acceptance(12)
    assert (progress.match, progress.next, progress.state) == (14, 15, "replicating")


def test_progress_lowers_its_match_when_the_peer_refuses_a_probe_there() -> None:
    progress = Progress(next=15, match=14)
    progress.record_sent(20)
    progress.record_rejection(12)
    assert (progress.match, progress.next, progress.state) == (12, 13, "probing")


def test_progress_installs_after_the_lowest_probe_is_refused() -> None:
    """A late refusal may have caused this, so an acceptance ends it."""
    progress = Progress(next=5)
    progress.become_probing(20, lowest=True)
    progress.record_sent(19)
    progress.record_rejection(3)
    assert (progress.state, progress.is_paused()) == ("installing", True)
    progress.record_acceptance(19)
    assert (progress.state, progress.next, progress.is_paused()) == ("replicating", 20, False)
    progress.record_rejection(3)
    assert progress.state == "probing"


def test_progress_probes_one_at_a_time() -> None:
    """Nothing more is sent until the peer answers, or until probing restarts after a broken connection."""
    progress = Progress(next=5)
    assert not progress.is_paused()
    progress.record_sent(9)
    assert progress.is_paused()
    progress.become_probing(progress.match + 1)
    assert (progress.next, progress.is_paused()) == (1, False)
