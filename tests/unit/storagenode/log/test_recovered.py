"""What a start tells the Raft core of a recovered log."""

from dataclasses import replace

import pytest

from trizone.replication.effects import HardState
from trizone.replication.log import Log
from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.log.recovered import log_summary

PARTITION, REPLICA = 7, 901
FOUND = RecoveredReplica(
    partition=PARTITION,
    replica=REPLICA,
    memberships=(),
    hard_state=HardState(3, 0),
    snapshot_epoch=2,
    snapshot_position=20,
    first_position=15,
    last_position=30,
    epochs=((2, 15), (3, 25)),
)


def test_corruption_says_what_to_do() -> None:
    assert str(LogCorrupt(5, 4096, "batch 7 is damaged")) == (
        "log segment 0000000000000005 is corrupt at byte 4096 (batch 7 is damaged): move the node's data folder away "
        "and start it with an empty one: it joins as a new node, and its replicas are made again from the other ones"
    )


@pytest.mark.parametrize(
    ("snapshot", "first", "epochs", "known_from", "spans"),
    [
        ((0, 0), 1, ((2, 1),), 1, ((2, 1),)),
        ((2, 14), 15, ((2, 15), (3, 25)), 15, ((2, 14), (3, 25))),
        ((1, 14), 15, ((2, 15), (3, 25)), 15, ((1, 14), (2, 15), (3, 25))),
        ((2, 30), 31, (), 31, ((2, 30),)),
        ((2, 20), 15, ((2, 15), (3, 25)), 16, ((2, 15), (3, 25))),
    ],
)
def test_the_core_knows_every_epoch_it_may_be_asked_for(
    snapshot: tuple[int, int],
    first: int,
    epochs: tuple[tuple[int, int], ...],
    known_from: int,
    spans: tuple[tuple[int, int], ...],
) -> None:
    epoch, position = snapshot
    found = replace(FOUND, snapshot_epoch=epoch, snapshot_position=position, first_position=first, epochs=epochs)
    summary = log_summary(found)
    assert (summary.first_position, summary.last_position, summary.spans) == (known_from, 30, spans)
    log = Log(summary)
    assert all(log.epoch_at(at) is not None for at in range(known_from - 1, 31))


def test_a_log_whose_beginning_is_lost_stops_the_node() -> None:
    with pytest.raises(LogBroken, match="the beginning of partition 7 in the log is lost"):
        log_summary(replace(FOUND, first_position=31, epochs=()))
