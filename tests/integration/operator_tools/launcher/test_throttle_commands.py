"""The commands that switch throttling and show hot keys, and the metrics of both."""

import json

import pytest
from botocore.config import Config

from examples import hot_partition
from tests.integration.faults.programs import KEYS, NO_RETRIES, STREAM
from tests.support.endpoint import Http, connect
from tests.support.launching import running
from tests.support.throttled import create, error_of, item, maximum, units
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main
from trizone.autoadmin.metrics import AutoAdminMetrics
from trizone.storagenode.replica_metrics import table_metrics

pytestmark = pytest.mark.extended


@pytest.fixture
def trizone(capsys):
    def run(*arguments, code=0):
        capsys.readouterr()
        assert main(list(arguments)) == code
        return capsys.readouterr()[bool(code)]

    return run


@pytest.mark.slow
def test_throttling_is_switched_while_the_cluster_runs_and_stays_so_after_a_restart(trizone, tmp_path):
    data = ("--data", str(tmp_path))
    options = (*data, "--port", "0", "--throttling", "dynamodb", "--set", "log_segment_bytes=1048576")
    with running(*options) as up:
        url = up.endpoint()
        table = create(connect(url), units(1, 1))

        def becomes(status):
            request = {"TableName": table, "Item": item(kilobytes=50)}
            eventually(lambda: all(Http(url).send("PutItem", request).status == status for _ in range(2)))

        becomes(400)
        for command, status in (
            (("table", "throttle", table, "off"), 200),
            (("table", "throttle", table, "default"), 400),
            (("throttling", "off"), 200),
            (("table", "throttle", table, "on"), 400),
        ):
            trizone(*command, *data)
            becomes(status)
        assert "There is no table 'missing'." in trizone("table", "throttle", "missing", "on", *data, code=1)
        eventually(lambda: "p=hot" in trizone("table", "hot", table, *data))
    with running(*options) as up:
        url = up.endpoint()
        assert trizone("throttling", *data) == f"Throttling: off\nTable {table}: on\n"
        becomes(400)


@pytest.mark.rotating
def test_a_tables_switch_applies_at_once_in_one_region_and_spares_replication():
    with Cluster(auto_admins=3, credentials=KEYS, other_regions=["eu-west-1"]) as cluster:
        home, europe = (cluster.client(region=region, config=NO_RETRIES) for region in cluster.regions)
        table = create(home, maximum(999, 1) | {"StreamSpecification": STREAM})
        home.update_table(TableName=table, ReplicaUpdates=[{"Create": {"RegionName": "eu-west-1"}}])
        europe.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 600})

        def refused(client, *keys):
            return [bool(error_of(client.put_item, TableName=table, Item=item(key, 100))) for key in keys]

        cluster.set_throttling(table, "on")
        assert refused(home, "a", "a") == [False, True]
        with cluster.faults_in("eu-west-1").cut_region():
            europe.update_table(TableName=table, **maximum(998, 1))
            assert refused(europe, "b", "c") == [False, False]
        eventually(lambda: maximum(998, 1).items() <= home.describe_table(TableName=table)["Table"].items())
        eventually(lambda: "Item" in home.get_item(TableName=table, Key={"p": {"S": "c"}}))
        assert (refused(home, "a"), refused(europe, "b", "b")) == ([True], [False, False])
        cluster.set_throttling(table, "default")
        assert refused(home, "a", "a") == [False, False]
        for arguments, problem in ((("missing", "on"), "no table 'missing'"), ((table, True), "not True")):
            with pytest.raises(ValueError, match=problem):
                cluster.set_throttling(*arguments)


def samples(families, name):
    return [sample for family in families for sample in family.samples if sample.name.endswith(name) and sample.value]


@pytest.mark.rotating
def test_hot_keys_are_named_to_admins_and_are_no_labels(trizone, monkeypatch):
    monkeypatch.setenv("AWS_REGION", "us-east-1")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "ADMIN")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "right")
    monkeypatch.delenv("AWS_SESSION_TOKEN", raising=False)
    with Cluster(credentials=("ADMIN", "right"), settings={"throttling": "dynamodb"}) as cluster:
        client, hot = cluster.client(config=Config(retries={"total_max_attempts": 1})), "a\x1b[2J"
        table = create(client, units(1, 999), units(1, 1))
        client.put_item(TableName=table, Item=item(hot))
        for key in (hot, hot, "never stored"):
            assert error_of(client.put_item, TableName=table, Item=item(key, 1))
        command = ("table", "hot", table, cluster.endpoint)

        def complete_report():
            own, index = json.loads(trizone(*command, "--json"))
            return len(own["throttled_partition_keys"]) == 2 and index["items"] and (own, index)

        own, index = eventually(complete_report)
        assert [each["key"] for each in own["throttled_partition_keys"]] == [{"p": {"S": hot}}, None]
        assert index["items"][0]["key"] == {"g": {"S": "open"}, "p": {"S": hot}}
        assert r"p=a\x1b[2J" in trizone(*command)
        assert "There is no table" in trizone("table", "hot", "a b\r\n", cluster.endpoint, code=1)
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "wrong")
        assert "refused the request" in trizone(*command, code=1)

        services = cluster._services
        of_nodes = [family for node in services.nodes for family in table_metrics(node)]
        events = {(*each.labels.values(), each.value) for each in samples(of_nodes, "throttle_events_total")}
        assert events == {(table, name, "Write", "ProvisionedThroughput", 3) for name in ("", "by-g")}
        assert [each.value for each in samples(of_nodes, "write_capacity_units_total")] == [196, 196]
        assert samples(of_nodes, "read_capacity_units_total") == []
        assert [each.value for each in samples(services.router.requests.collect(), "throttled_requests_total")] == [3]
        shares = samples(AutoAdminMetrics(services.auto_admin).collect(), "hottest_key_ratio")
        assert [(*each.labels, round(each.value, 1)) for each in shares] == [("table", "index", "partition", 1)] * 2


@pytest.mark.slow
def test_the_example_throttles_only_the_table_keyed_by_date(capsys):
    hot_partition.main()
    by_date, by_order = (int(line.split()[1]) for line in capsys.readouterr().out.splitlines())
    assert by_date > by_order == 0


def test_scans_are_not_shown_as_missing_items(trizone):
    with Cluster() as cluster:
        client = cluster.client()
        client.create_table(
            TableName="scanned",
            KeySchema=[{"AttributeName": "p", "KeyType": "HASH"}],
            AttributeDefinitions=[{"AttributeName": "p", "AttributeType": "S"}],
            BillingMode="PAY_PER_REQUEST",
        )
        client.scan(TableName="scanned")
        client.scan(TableName="scanned", Segment=1, TotalSegments=7)
        client.get_item(TableName="scanned", Key={"p": {"S": "missing"}})

        def labels():
            shown = trizone("table", "hot", "scanned", cluster.endpoint)
            return shown.count("start of a Scan"), shown.count("no stored item")

        eventually(lambda: labels() == (4, 1))  # three partitions and a segment
