"""A run reports a recovery after a failure, but not after each move of a replica."""

from copy import replace

import pytest

from trizone.scenario.health import StatusChanges
from trizone.toolkit.client.move_status import MoveStatus
from trizone.toolkit.client.status_model import AutoAdminStatus, NodeProblem, PartitionStatus, Status

PARTITION = PartitionStatus("orders", 1, ("00", "ff"), 1, "a", ())
WHOLE = Status("", (), (PARTITION,), auto_admins=(AutoAdminStatus("admin", "leader", 1, 1, 1),))
EMPTY = replace(WHOLE, problems=(NodeProblem("b", "empty", (1,), "", ""),))
LEADERLESS = replace(WHOLE, partitions=(replace(PARTITION, leader=None),))


def moving(status):
    return replace(status, partitions=(replace(status.partitions[0], state="rebuilding"),))


@pytest.mark.parametrize("failure", [EMPTY, LEADERLESS])
def test_the_moves_after_a_recovery_are_no_further_recoveries(failure):
    changes = StatusChanges()
    statuses = [WHOLE, failure, moving(WHOLE), WHOLE, moving(failure), WHOLE, moving(WHOLE), WHOLE]
    events = [event for at, status in enumerate(statuses) for event in changes.events(status, at)]
    assert [each.at for each in events if each.kind == "recovery"] == [3]
    assert {each.at for each in events if each.kind == "rebuild"} >= {2, 4, 6}


@pytest.mark.parametrize(("reason", "word"), [("balance", "moving"), ("replace", "rebuilt")])
def test_only_the_replacement_of_a_lost_replica_is_called_a_rebuild(reason, word):
    changes, begun = (
        StatusChanges(),
        replace(moving(WHOLE), moves=(MoveStatus("orders", 1, "replica", "b", "c", reason),)),
    )
    (event,) = (event for status in (WHOLE, begun, moving(WHOLE), WHOLE) for event in changes.events(status, 0))
    assert word in event.text
