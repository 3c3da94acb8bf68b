"""What `trizone status` makes of the catalog and the nodes' reports."""

import json

import pytest

from trizone.cli.report import show
from trizone.cluster.clients.survey import Survey, take_survey
from trizone.cluster.replica_problems import REMEDIES, ReplicaProblem
from trizone.cluster.wire import admin_pb2, common_pb2, node_pb2
from trizone.dynamo.table import KeySchema, Table, encode_table
from trizone.toolkit.client.status_model import Status, partitions, status_of
from trizone.toolkit.local.data_directory import ProcessRecord

ZONES = {1: "a", 2: "b", 3: "c"}


def _catalog() -> common_pb2.CatalogUpdate:
    def partition(number: int, low: bytes) -> common_pb2.PartitionRecord:
        replicas = [common_pb2.ReplicaRecord(replica=10 * number + node, node=node, zone=ZONES[node]) for node in ZONES]
        return common_pb2.PartitionRecord(
            partition=number, table=5, low=low * 16, high=low * 15 + b"\xff", replicas=replicas
        )

    dropped = common_pb2.PartitionRecord(partition=9, table=5, state=common_pb2.PartitionRecord.DROPPED)
    return common_pb2.CatalogUpdate(
        tables=[common_pb2.TableRecord(table=5, name="orders")],
        partitions=[partition(2, b"\x80"), partition(1, b"\x00"), dropped],
        nodes=[common_pb2.NodeRecord(node=node, name=f"node-{zone}", zone=zone) for node, zone in ZONES.items()],
    )


def _report(node: int, role: str, epoch: int) -> node_pb2.Report:
    replica = node_pb2.ReplicaReport(partition=1, replica=10 + node, role=role, epoch=epoch, position=7, applied=6)
    return node_pb2.Report(node=common_pb2.NodeRecord(node=node), replicas=[replica])


def test_partitions_come_in_order_without_dropped_ones() -> None:
    found = partitions(_catalog(), [])
    assert [(partition.table, partition.partition) for partition in found] == [("orders", 1), ("orders", 2)]
    assert found[0].range == ("00" * 16, "00" * 15 + "ff")


def test_partitions_of_an_index_go_by_its_table_s_name_and_its_own() -> None:
    catalog = _catalog()
    table = Table(6, "", 1, {"g": "S"}, KeySchema(("g",)), 0.0, index_of=5, index_name="by_g")
    catalog.tables.add(table=6, definition=encode_table(table))
    for partition in catalog.partitions:
        partition.table = 6
    assert {partition.table for partition in partitions(catalog, [])} == {"orders/by_g"}


def test_the_leader_of_the_highest_epoch_counts() -> None:
    reports = [_report(1, "leader", 3), _report(2, "leader", 4), _report(3, "follower", 4)]
    partition = partitions(_catalog(), reports)[0]
    assert (partition.leader, partition.epoch) == ("node-b", 4)
    assert [replica.role for replica in partition.replicas] == ["leader", "leader", "follower"]


def test_a_deposed_leader_is_none() -> None:
    partition = partitions(_catalog(), [_report(1, "leader", 3), _report(2, "candidate", 4)])[0]
    assert (partition.leader, partition.epoch) == (None, 4)


def test_a_silent_node_is_unknown() -> None:
    replica = partitions(_catalog(), [_report(1, "leader", 3)])[0].replicas[2]
    assert (replica.node, replica.zone, replica.role, replica.position) == ("node-c", "c", "unknown", None)


def test_a_partition_is_ok_degraded_or_rebuilding() -> None:
    reports = [_report(node, "follower", 3) for node in ZONES]
    catalog = _catalog()
    record = next(partition for partition in catalog.partitions if partition.partition == 1)
    assert partitions(catalog, reports)[0].state == "ok"
    assert partitions(catalog, reports[:2])[0].state == "degraded"
    catalog.nodes[2].zone = "a"  # the replica's own record still says "c"
    assert partitions(catalog, reports)[0].state == "degraded"
    catalog.nodes[2].zone, record.replicas[2].log_only = "c", True
    shown = partitions(catalog, reports)[0]
    assert (shown.state, shown.replicas[2].role) == ("degraded", "log")
    record.change = common_pb2.PartitionRecord.REPLACE
    assert partitions(catalog, reports)[0].state == "rebuilding"
    record.leaving.append(record.replicas.add(replica=99, node=99, zone="c").replica)
    assert partitions(catalog, reports)[0].state == "degraded", "the log replica stands in for a silent one"


def _status() -> Status:
    process = ProcessRecord("node-a", "storagenode", "us-east-1", "a", None, "127.0.0.1:1", "127.0.0.1:2")
    return Status("http://127.0.0.1:3", (process,), partitions(_catalog(), [_report(1, "leader", 3)]))


def test_json_has_exactly_the_promised_members(capsys: pytest.CaptureFixture[str]) -> None:
    show(_status(), as_json=True)
    shown = json.loads(capsys.readouterr().out)
    assert list(shown) == ["endpoint", "processes", "partitions", "auto_admins"]
    assert list(shown["processes"][0]) == ["name", "role", "region", "zone", "pid", "address", "metrics", "https"]
    assert list(shown["partitions"][0]) == [
        "table",
        "partition",
        "range",
        "epoch",
        "leader",
        "replicas",
        "state",
        "keys",
        "items",
        "size_bytes",
        "read_units",
        "write_units",
        "parent",
        "children",
        "splitting",
        "unsplittable",
    ]
    assert list(shown["partitions"][0]["replicas"][0]) == ["node", "zone", "role", "position", "applied"]


def test_the_table_for_people_names_everything(capsys: pytest.CaptureFixture[str]) -> None:
    show(_status(), as_json=False)
    shown = capsys.readouterr().out
    assert all(text in shown for text in ("http://127.0.0.1:3", "node-a", "down", "orders", "node-c"))


def _surveyed(reports: list[node_pb2.Report], name: str = "node-b") -> Status:
    catalog = _catalog()
    catalog.tables[0].definition = encode_table(Table(5, "orders", 1, {"id": "S"}, KeySchema(("id",)), 0.0))
    catalog.nodes[1].name = name
    leader = admin_pb2.StatusReply(pid=7, member=admin_pb2.MemberRecord(role="leader")).SerializeToString()
    answers = [report.SerializeToString() for report in reports]
    return status_of("", Survey("us-east-1", catalog.SerializeToString(), answers, {"a:1": leader, "b:1": None}))


def test_after_a_lost_majority_the_table_s_line_names_the_survivor(capsys: pytest.CaptureFixture[str]) -> None:
    status = _surveyed([_report(2, "candidate", 3)])
    show(status, as_json=False)
    lines = {line.split()[0]: line for line in capsys.readouterr().out.splitlines() if line}
    assert all(text in lines["orders"] for text in ("no majority", "survivors on node-b (1)", "1 without a survivor"))
    assert (lines["a:1"].split()[2], lines["b:1"].split()[2]) == ("leader", "down")
    assert status.tables[0].items is None


def test_a_replica_without_items_is_no_survivor_and_a_learner_makes_no_majority() -> None:
    full, other = _report(1, "follower", 3), _report(2, "follower", 3)
    other.replicas[0].lacks_state = True
    assert 1 not in _surveyed([full, other]).survivors
    full.replicas[0].voters[:] = [11, 13]
    assert _surveyed([full, other]).survivors[1] == ("node-a",)


def test_names_are_neither_markup_nor_escape_sequences(capsys: pytest.CaptureFixture[str]) -> None:
    show(_surveyed([], name="[/red]\x1b[2J"), as_json=False, details=True)
    printed = capsys.readouterr().out
    assert (printed.count(r"[/red]\x1b[2J"), "\x1b" in printed) == (5, False)  # in three rows and two findings


async def test_a_survey_finds_nodes_through_one_seed_and_leaves_the_users_out() -> None:
    catalog = _catalog()
    catalog.version = 1
    catalog.users.add(name="root", definition=b"encrypted secret")
    for node in catalog.nodes:
        node.address = f"node:{node.node}"

    class WithoutAutoAdmin:
        async def call(self, address: str, method: str, *_: object) -> bytes:
            if method.startswith("Admin/"):
                raise ConnectionRefusedError
            answer = catalog if method == "Node/Catalog" else _report(int(address[-1]), "follower", 1)
            return answer.SerializeToString()

    survey = await take_survey(WithoutAutoAdmin(), "c", "us-east-1", ["admin:1"], ["node:1"])
    assert (len(survey.reports), survey.members) == (3, {"admin:1": None})
    assert b"orders" in survey.catalog
    assert b"encrypted secret" not in survey.catalog


@pytest.mark.parametrize("problem", ReplicaProblem)
def test_a_replica_that_does_not_work_is_shown_with_its_remedy(problem, capsys):
    catalog, reports = _catalog(), [_report(1, "leader", 3), _report(2, "follower", 3), _report(3, "follower", 3)]
    catalog.tables[0].definition = encode_table(Table(5, "orders", 1, {"k": "S"}, KeySchema(("k",)), 0.0))
    assert partitions(catalog, reports)[0].state == "ok"
    reports[1].node.name = "node-b"
    reports[1].replicas[0].trouble, reports[1].replicas[0].trouble_detail = problem, "a cause"
    status = status_of("", Survey("r", catalog.SerializeToString(), [each.SerializeToString() for each in reports], {}))
    assert status.partitions[0].state == "degraded"
    show(status, as_json=False)
    assert f"node-b is {problem} in 1 partition (1): a cause\n  {REMEDIES[problem]}" in capsys.readouterr().out
    show(status, as_json=True)
    assert [(each["state"], each["partitions"]) for each in json.loads(capsys.readouterr().out)["problems"]] == [
        (problem, [1])
    ]


def test_a_replay_shows_how_much_is_left(capsys):
    catalog, reports = _catalog(), [_report(1, "leader", 3), _report(2, "follower", 3), _report(3, "follower", 3)]
    catalog.tables[0].definition = encode_table(Table(5, "orders", 1, {"k": "S"}, KeySchema(("k",)), 0.0))
    replica = reports[1].replicas[0]
    replica.trouble, replica.position, replica.applied = ReplicaProblem.REPLAYING, 5000, 3000
    survey = Survey("r", catalog.SerializeToString(), [each.SerializeToString() for each in reports], {})
    show(status_of("", survey), as_json=False)
    assert "is replaying in 1 partition (1): 2,000 log entries left to apply" in capsys.readouterr().out
