"""The events that auto-admin reads from the nodes' reports."""

from trizone.autoadmin.events import EVENTS_KEPT, EventLog
from trizone.autoadmin.plans.view import View
from trizone.cluster.wire import node_pb2


def events_of(*steps):
    """Each step has the reporting nodes, and for each the epochs of the partitions that it leads."""
    log, view = EventLog(), View()
    for now, step in enumerate(steps):
        for node in view.nodes.keys() - step.keys():
            view = view.without(node)
        for node, leads in step.items():
            replicas = [{"partition": id_, "epoch": epoch, "role": "leader"} for id_, epoch in leads.items()]
            view = view.with_report(node_pb2.Report(node={"node": node}, replicas=replicas), now)
        log.observe({1: "a", 2: "b"}, (7, 8), view, now, now)
    return [(each.time, each.text) for each in log.events]


def test_a_failover_is_recorded_and_a_deposed_leader_takes_nothing_back():
    old, new = {7: 1, 8: 1}, {7: 2, 8: 2}
    assert events_of({1: {}}, {1: {}, 2: old}, {1: new}, {1: new}, {1: new, 2: old}) == [
        (2, "b is down; it led 2 partitions"),
        (2, "a took over 2 partitions"),
        (4, "b is up again"),
    ]


def test_a_node_that_never_reports_is_down_once():
    assert [text for _, text in events_of(*[{1: {}}] * 10)] == ["b is down"]


def test_a_crash_loop_leaves_only_the_newest_events():
    events = events_of(*[{1: {}, 2: {}}, {1: {}}] * 200)
    assert (len(events), events[-1]) == (EVENTS_KEPT, (399, "b is down"))
