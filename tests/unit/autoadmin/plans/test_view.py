"""Tests how auto-admin builds its view of the nodes from their full and partial reports."""

from random import Random

import pytest

from trizone.autoadmin.plans.view import View
from trizone.cluster.wire import common_pb2, node_pb2

NODE = common_pb2.NodeRecord(node=5, name="n", zone="z")


def replica(partition: int, random: Random) -> node_pb2.ReplicaReport:
    leads = random.random() < 0.5
    return node_pb2.ReplicaReport(
        partition=partition,
        replica=partition * 10 + random.randrange(3),
        role="leader" if leads else "follower",
        epoch=random.randrange(9),
        serving=leads and random.random() < 0.8,
        filled_indexes=[7] if random.random() < 0.3 else [],
    )


@pytest.mark.parametrize("seed", range(20))
def test_partial_reports_give_the_same_view_as_full_reports(seed: int) -> None:
    random = Random(seed)
    held = {partition: replica(partition, random) for partition in range(6)}
    first = node_pb2.Report(node=NODE, replicas=held.values())
    told = whole = View().with_report(first, 1.0)
    for now in range(2, 12):
        changed = {partition: replica(partition, random) for partition in random.sample(range(8), 3)}
        gone = [partition for partition in held if partition not in changed and random.random() < 0.2]
        held = {partition: each for partition, each in (held | changed).items() if partition not in gone}
        dropped = [now] if random.random() < 0.5 else []
        news = node_pb2.Report(
            node=NODE, replicas=changed.values(), partial=True, gone=gone, dropped_replicas=dropped
        )  # fmt: skip
        told = told.with_report(news, now)
        whole = whole.with_report(node_pb2.Report(node=NODE, replicas=held.values(), dropped_replicas=dropped), now)
        assert (told.leaders(), told.nodes[5].dropped, told.heard, told.since) == (
            whole.leaders(),
            whole.nodes[5].dropped,
            whole.heard,
            whole.since,
        )
        reports = [view.nodes[5].whole_report() for view in (told, whole)]
        for report in reports:
            report.replicas.sort(key=lambda each: each.partition)
        assert reports[0] == reports[1]


def test_a_partial_report_from_an_unknown_node_is_ignored() -> None:
    view = View().with_report(node_pb2.Report(node=NODE, partial=True, replicas=[replica(1, Random(1))]), 1.0)
    assert view == View()
