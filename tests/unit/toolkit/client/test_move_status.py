"""The status gives the reason of each move that auto-admin has recorded."""

import json
from dataclasses import replace

import pytest

from tests.support.samples.autoadmin import nodes
from tests.support.samples.autoadmin_scene import Scene
from trizone.autoadmin.catalog.actions import AddReplica, ChangeLeaving, PreferLeader
from trizone.cli.report import show
from trizone.cluster.catalog.convert import update_to_wire
from trizone.cluster.catalog.topology import MembershipChange
from trizone.cluster.clients.survey import Survey
from trizone.toolkit.client.move_status import MoveStatus, describe_moves
from trizone.toolkit.client.status_model import status_of

FOR_LOAD = AddReplica(1, 4, (2,), MembershipChange.BALANCE, reason="load")


def status_after(steps):
    """Partition 1 begins with the replicas 1 to 3 on a1, b1 and c1, and a1 leads."""
    scene = Scene(nodes(2), 1)
    scene.perform(*steps)
    scene.report(range(1, 7), 1.0)
    catalog = update_to_wire(scene.catalog.topology.difference(0, 0)).SerializeToString()
    reports = [seen.report.SerializeToString() for seen in scene.view.nodes.values()]
    return status_of("", Survey("us-east-1", catalog, reports, {}))


@pytest.mark.parametrize(
    ("steps", "moves"),
    [
        ([FOR_LOAD], ["replica b1 b2 load"]),
        ([replace(FOR_LOAD, node=2, leaving=(1,), leads=True)], ["replica a1 a2 load", "leader a1 a2 load"]),
        ([AddReplica(1, 4, (2,), MembershipChange.DRAIN)], ["replica b1 b2 drain"]),
        ([PreferLeader(1, 3, "count")], ["leader a1 c1 count"]),
        ([FOR_LOAD, ChangeLeaving(1, (4,))], []),
    ],
)
def test_moves_in_json(steps, moves, capsys):
    show(status_after(steps), as_json=True)
    shown = json.loads(capsys.readouterr().out).get("moves", [])
    assert ["{kind} {source} {target} {reason}".format(**each) for each in shown] == moves


def test_a_move_in_words(capsys):
    show(status_after([FOR_LOAD]), as_json=False)
    assert "partition 1 of orders moves from b1 to b2 (load): requests" in capsys.readouterr().out


def test_leaders_with_one_reason_share_a_line_and_hide_no_replica():
    leaders = [MoveStatus("orders", each, "leader", f"c{each % 3}", "a1", "preferred") for each in range(1_000)]
    moves = [*leaders, MoveStatus("orders", 7, "replica", "b1", "b2", "drain")]
    together, replica = describe_moves(moves)
    assert together.startswith("The leaders of 1,000 partitions move from 3 nodes to a1 (preferred)")
    assert replica.startswith("A replica of partition 7 ")
    assert len(list(describe_moves(moves, details=True))) == 1_001
    assert list(describe_moves([moves[-1]] * 11))[10:] == ["trizone status --details lists all 11 moves."]
