"""A caller's bug stops at an assertion, and leaves the log on the disk as it was."""

import pytest

from tests.support.simulated.disk import SimulatedDisk
from tests.unit.storagenode.log.samples import REPLICA, P, entries, flush, open_log
from trizone.replication.effects import HardState
from trizone.storagenode.log.records import frame_entries

VOTED = HardState(5, 2)
LAST = 40


def taken(log, position):
    log.append_entries(P, entries(position, 1))
    return log.take()


def write_twice(log):
    log.append_membership(P, LAST, b"m")
    log.write(batch := log.take())
    log.write(batch)


def write_out_of_order(log):
    taken(log, LAST + 1)
    log.write(taken(log, LAST + 2))


def trim_without_a_snapshot(log):
    log.forget_before(log.current_segment)
    log.recycle()


BUGS = {
    "never decreases": lambda log: log.append_hard_state(P, HardState(4, 2)),
    "votes once": lambda log: log.append_hard_state(P, HardState(5, 3)),
    "epochs rise": lambda log: log.append_entries(P, entries(LAST + 1, 1, epoch=2) + entries(LAST + 2, 1, epoch=1)),
    "never empty": lambda log: log.take(),
    "written once": write_twice,
    "earlier batches": write_out_of_order,
    "only a durable batch": lambda log: log.written(taken(log, LAST + 1)),
    "only covered entries go": trim_without_a_snapshot,
}


def restarted_log(disk):
    """It spans several segments, and has learnt its vote from the disk."""
    log, _ = open_log(disk)
    log.open_partition(P, REPLICA)
    log.append_hard_state(P, VOTED)
    log.append_entries(P, entries(1, LAST, size=8_000))
    flush(log)
    log.close()
    return open_log(disk)[0]


@pytest.mark.parametrize("invariant", BUGS)
def test_a_broken_invariant_is_found_before_it_reaches_the_disk(invariant):
    log = restarted_log(disk := SimulatedDisk())
    with pytest.raises(AssertionError, match=invariant):
        BUGS[invariant](log)
    log.close()
    replica = open_log(disk)[1].replicas[P]
    assert (replica.hard_state, replica.first_position, replica.last_position) == (VOTED, 1, LAST)


def test_a_vote_may_be_repeated_and_is_free_again_in_a_new_epoch_or_replica():
    log = restarted_log(disk := SimulatedDisk())
    for state in (VOTED, HardState(6, 0), HardState(6, 3)):
        log.append_hard_state(P, state)
    log.open_partition(P, REPLICA + 1)
    log.append_hard_state(P, HardState(1, 4))
    flush(log)
    log.close()
    assert open_log(disk)[1].replicas[P].hard_state == HardState(1, 4)


def test_bytes_that_are_not_those_of_the_entries_are_not_indexed():
    log = restarted_log(SimulatedDisk())
    log.append_entries(P, entries(LAST + 1, 1), frame_entries(P, entries(LAST + 1, 1, size=400)))
    with pytest.raises(AssertionError, match="agree on each entry's size"):
        flush(log)
