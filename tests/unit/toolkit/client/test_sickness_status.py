"""What the status and the console say about impaired nodes and broken links."""

import json

from trizone.cli.report import show
from trizone.cluster.clients.survey import Survey
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.console.model.cluster_view import ClusterPicture
from trizone.dynamo.table import KeySchema, Table, encode_table
from trizone.toolkit.client.status_model import status_of

TABLE = Table(5, "orders", 1, {"id": "S"}, KeySchema(("id",)), 0.0)
NODES = {
    node: common_pb2.NodeRecord(node=node, name=f"node-{zone}", zone=zone, address=f"{zone}:1")
    for node, zone in enumerate("abc", 1)
}
PLACES = [common_pb2.ReplicaRecord(replica=node, node=node, zone=record.zone) for node, record in NODES.items()]
CATALOG = common_pb2.CatalogUpdate(
    tables=[common_pb2.TableRecord(table=5, name="orders", definition=encode_table(TABLE))],
    partitions=[common_pb2.PartitionRecord(partition=1, table=5, low=b"\0" * 16, high=b"\xff" * 16, replicas=PLACES)],
    nodes=NODES.values(),
)


def status(first=None, *, down=()):
    """Return the status of three nodes, of which the first reports these fields and the second leads."""
    reports = [
        node_pb2.Report(
            node=record,
            pid=node,
            replicas=[node_pb2.ReplicaReport(partition=1, replica=node, role="leader" if node == 2 else "follower")],
            **((first or {}) if node == 1 else {}),
        ).SerializeToString()
        for node, record in NODES.items()
        if node not in down
    ]
    leader = admin_pb2.StatusReply(
        member=admin_pb2.MemberRecord(role="leader", serving=True), routers=[common_pb2.RouterRecord(name="r", pid=9)]
    )
    return status_of("", Survey("r", CATALOG.SerializeToString(), reports, {"m:1": leader.SerializeToString()}))


def impaired(**fields):
    return status({"impairment": node_pb2.ImpairmentReport(**fields)})


def printed(found, capsys, *, as_json=False):
    show(found, as_json=as_json)
    return capsys.readouterr().out


def test_a_healthy_cluster_has_no_new_fields(capsys):
    assert set(json.loads(printed(status(), capsys, as_json=True))).isdisjoint({"impaired", "broken_links"})
    assert ClusterPicture(status()).health == "ok"


def test_a_slow_node_is_named_with_its_remedy_and_its_partitions_stay_ok(capsys):
    found = impaired(reason="slow-disk", detail="a flush takes 200 ms")
    assert "node-a is impaired (slow-disk): a flush takes 200 ms.\n  Check its disk" in printed(found, capsys)
    content = json.loads(printed(found, capsys, as_json=True))
    assert [(each["node"], each["reason"]) for each in content["impaired"]] == [("node-a", "slow-disk")]
    assert content["partitions"][0]["state"] == "ok"
    picture = ClusterPicture(found)
    assert (picture.health, picture.nodes["node-a"].shown_state) == ("impaired", "impaired")
    assert "drain the node" in picture.findings[0]


def test_a_hung_disk_degrades_its_partitions_until_it_answers(capsys):
    assert impaired(reason="hung-disk", hung_s=12).partitions[0].state == "degraded"
    on_probation = impaired(reason="hung-disk", probation_s=7)
    assert on_probation.partitions[0].state == "ok"
    assert "It returns by itself in 7 s" in printed(on_probation, capsys)


def test_an_older_node_without_space_is_impaired():
    assert [each.reason for each in status({"short_of_space": True}).impaired] == ["no-space"]


def test_a_link_to_a_node_that_is_down_is_not_broken():
    unanswered = {"broken_links": [node_pb2.BrokenLink(source="node-a", node=3)]}
    assert [(each.source, each.target) for each in status(unanswered).broken_links] == [("node-a", "node-c")]
    assert status(unanswered, down=[3]).broken_links == ()


def test_a_relayed_link_is_named_with_its_relay_and_cannot_control_the_terminal(capsys):
    found = status({"broken_links": [node_pb2.BrokenLink(source="router\x1b[2J", node=3, is_relayed=True)]})
    text = printed(found, capsys)
    assert "does not reach node-c, which is running. Its requests go through node-a." in text
    assert "\x1b" not in text
