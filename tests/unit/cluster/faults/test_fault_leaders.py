"""Which node a fault means when it names a table."""

import pytest

from trizone.cluster.wire.node_pb2 import Report
from trizone.router.faults.leaders import main_leader


def report(name, *replicas):
    fields = ("partition", "role", "epoch")
    return Report(node={"name": name}, replicas=[dict(zip(fields, each, strict=True)) for each in replicas])


REPORTS = [
    report("c", (1, "leader", 1), (2, "leader", 1), (5, "follower", 2)),
    report("b", (3, "leader", 1), (4, "leader", 3)),
    report("a", (4, "leader", 2), (5, "leader", 1)),
]


@pytest.mark.parametrize(
    ("partitions", "node"), [({1, 2, 3}, "c"), ({1, 3}, "b"), ({4}, "b"), ({5}, None), ({6}, None)]
)
def test_the_node_with_most_current_leaders_is_chosen(partitions, node):
    assert main_leader(REPORTS, partitions) == node
