"""What boto3 sees when nodes, zones, disks and regions fail, with its retries and without them."""

import pytest
from botocore.exceptions import ClientError, ConnectionClosedError

from tests.integration.faults.programs import MANY_RETRIES, NO_RETRIES, STREAM, create_table, get, ids, key, put
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.storagenode.replicas.applier import Applier
from trizone.storagenode.state.stale_reads import RowHistory

pytestmark = pytest.mark.extended

OUTAGES = {
    "kill": lambda faults, zone: faults.kill(f"{zone}-1"),
    "freeze": lambda faults, zone: faults.freeze(f"{zone}-1"),
    "cut": lambda faults, zone: faults.cut_zone(zone),
    "cut in": lambda faults, zone: faults.cut_zone(zone, direction="in"),
    "cut out": lambda faults, zone: faults.cut_zone(zone, direction="out"),
    "disk": lambda faults, zone: faults.disk_full(f"{zone}-1"),
}
each_outage = pytest.mark.parametrize(
    "outage", [pytest.param(name, marks=[pytest.mark.slow] * name.startswith("cut ")) for name in OUTAGES]
)
EUROPE = "eu-west-1"


@pytest.fixture
def cluster():
    with Cluster(settings={"retry_seconds": 0.3}, lazy_partitions=False) as cluster:
        yield cluster


@pytest.mark.rotating_repeats
@each_outage
def test_writes_go_on_without_one_zone(cluster, outage):
    client = cluster.client(config=MANY_RETRIES)
    table = create_table(client)
    put(client, table, "a")
    assert ids(client, table) == "a"  # the router now has a stream to every leader
    OUTAGES[outage](cluster.faults, "us-east-1a")
    for name in "bcdefgh":
        put(client, table, name)
    assert ids(client, table) == "abcdefgh"


@pytest.mark.rotating_repeats
@each_outage
def test_without_two_zones_only_a_client_that_retries_succeeds(cluster, outage):
    client = cluster.client(config=MANY_RETRIES)
    table = create_table(client)
    for zone in ("us-east-1a", "us-east-1b"):
        OUTAGES[outage](cluster.faults, zone)
    with pytest.raises(ClientError, match=r"ServiceUnavailable|InternalServerError"):
        put(cluster.client(config=NO_RETRIES), table)

    def heal(**_):
        cluster.faults.clear()

    client.meta.events.register("response-received", heal)
    assert put(client, table) >= 1
    assert get(client, table) == key("a")


def test_full_disks_serve_reads_and_deletes(faults, no_retries, table):
    put(no_retries, table)
    with faults.disk_full():
        with pytest.raises(ClientError, match="disk"):
            put(no_retries, table, "b")
        assert ids(no_retries, table) == "a"
        no_retries.delete_item(TableName=table, Key=key("a"))
    put(no_retries, table, "c")
    assert ids(no_retries, table) == "c"


def test_restart_ends_only_the_faults_that_stop_its_node(cluster):
    first, second, _ = cluster.nodes
    cluster.freeze(first)
    cluster.kill(first)
    cluster.kill(second)
    cluster.restart(first)
    assert [str(each.fault) for each in cluster.faults.list()] == [f"kill node={second}"]
    cluster.reset()
    assert cluster.faults.list() == []


@pytest.fixture(scope="module")
def regions():
    with Cluster(other_regions=[EUROPE]) as cluster:
        home, europe = cluster.client(), cluster.client(region=EUROPE, config=MANY_RETRIES)
        table = create_table(home, StreamSpecification=STREAM)
        home.update_table(TableName=table, ReplicaUpdates=[{"Create": {"RegionName": EUROPE}}])
        europe.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 0.05, "MaxAttempts": 600})
        yield cluster, home, europe, table


def test_a_lost_region_fails_its_clients_and_catches_up_later(regions):
    cluster, home, europe, table = regions
    with cluster.faults_in(EUROPE).lose_region():
        with pytest.raises(ConnectionClosedError):
            put(cluster.client(region=EUROPE, config=NO_RETRIES), table, "refused")
        assert put(home, table, "failed over") == 0
        cluster.faults_in(EUROPE).lose_region(seconds=0.3)
    eventually(lambda: get(europe, table, "failed over"))
    assert get(europe, table, "refused") is None


def test_two_regions_write_the_same_item_and_the_later_one_wins(regions):
    cluster, home, europe, table = regions
    with cluster.faults.cut_region():
        for client, owner in ((home, "first"), (europe, "second")):
            item = key("lock") | {"owner": {"S": owner}}
            client.put_item(TableName=table, Item=item, ConditionExpression="attribute_not_exists(id)")
            cluster.faults.stale_reads(1).clear()  # takes longer than replication would
        assert get(home, table, "lock")["owner"] == {"S": "first"}
    eventually(lambda: get(home, table, "lock")["owner"] == {"S": "second"})
    assert get(europe, table, "lock")["owner"] == {"S": "second"}


def test_a_lag_counts_from_the_write_however_late_replicas_would_apply_it(cluster, monkeypatch):
    monkeypatch.setattr(Applier, "later", lambda *_: None)
    client = cluster.client()
    table = create_table(client)
    put(client, table, "a")
    cluster.faults.add("stale-reads", lag=600)
    assert all(client.get_item(TableName=table, Key=key("a")).get("Item") for _ in range(9))

    recorded = []
    monkeypatch.setattr(RowHistory, "record", lambda _, batch, __: recorded.extend(batch.items))
    put(client, table, "b")
    eventually(lambda: len(recorded) == 3)
