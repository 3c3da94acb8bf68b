"""The faults slow-disk, slow-node and cut-link in a single process."""

import itertools
import time

import pytest
from botocore.exceptions import ClientError

from tests.integration.faults.programs import MANY_RETRIES, NO_RETRIES, create_table, get, key, put
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.autoadmin import fault_controller
from trizone.faults import FaultError
from trizone.toolkit.client import connect
from trizone.toolkit.client.target import parse_endpoint

FIRST, SECOND, THIRD = NODES = ("us-east-1a-1", "us-east-1b-1", "us-east-1c-1")


@pytest.fixture
def cluster():
    with Cluster(settings={"retry_seconds": 0.3}, lazy_partitions=False) as cluster:
        yield cluster


def silent_nodes(cluster):
    status = connect(parse_endpoint(cluster.endpoint)).status()
    return {each.name for each in status.processes if each.address in status.silent}


def test_writes_wait_for_two_slow_disks(client, faults, table):
    for node in (FIRST, SECOND):
        faults.slow_disk(node, delay=0.1)
    began = time.monotonic()
    put(client, table)
    assert time.monotonic() - began >= 0.1


def test_a_slow_disk_can_be_that_of_a_tables_leader(faults, table):
    assert faults.slow_disk(table=table, delay=0.01).node in NODES


@pytest.mark.extended
@pytest.mark.parametrize(
    "faults",
    [
        [("slow-disk", {"node": node}) for node in (FIRST, SECOND)],
        [("cut-link", {"process": one, "peer": other}) for one, other in itertools.combinations(NODES, 2)],
        [("cut-link", {"process": "router", "peer": node, "direction": "out"}) for node in NODES],
    ],
    ids=["two hung disks", "no link between nodes", "no link from the router"],
)
def test_no_write_succeeds_until_the_faults_end(cluster, faults):
    client = cluster.client(config=MANY_RETRIES)
    table = create_table(client)
    for kind, options in faults:
        cluster.faults.add(kind, **options)
    with pytest.raises(ClientError, match=r"ServiceUnavailable|InternalServerError"):
        put(cluster.client(config=NO_RETRIES), table)
    cluster.faults.clear()
    put(client, table, "b")
    assert get(client, table, "b") == key("b")


@pytest.mark.extended
def test_a_router_misses_only_the_node_whose_link_is_cut(cluster):
    with cluster.faults.cut_link(SECOND, "router"):
        eventually(lambda: silent_nodes(cluster) == {SECOND})
    eventually(lambda: not silent_nodes(cluster))


@pytest.mark.parametrize(
    ("kind", "options", "problem"),
    [
        ("slow-disk", {}, "needs a node or a table"),
        ("slow-disk", {"node": "a"}, "no node 'a'"),
        ("slow-disk", {"node": FIRST, "delay": 0}, "at `delay`"),
        ("slow-node", {"node": FIRST}, "runs in one process; use slow-disk"),
        *(("slow-node", {"node": FIRST, "share": share}, "at `share`") for share in (0, 1, 10, float("nan"))),
        *(("slow-node", {"node": FIRST, "period": period}, "at `period`") for period in (0.01, 60)),
        ("cut-link", {"process": "router"}, "needs a peer"),
        ("cut-link", {"process": FIRST, "peer": "a"}, "no process 'a'; the processes are "),
        ("cut-link", {"process": FIRST, "peer": FIRST}, "two different processes"),
        ("cut-link", {"process": FIRST, "peer": "auto-admin"}, "a router, a replicator or another node"),
        ("cut-link", {"process": FIRST, "peer": SECOND, "direction": "up"}, "at `direction`"),
    ],
)
def test_bad_options_are_refused(trizone_faults, monkeypatch, kind, options, problem):
    monkeypatch.setattr(fault_controller, "CONNECT_TIMEOUT_S", 0)
    with pytest.raises(FaultError, match=problem):
        trizone_faults.add(kind, **options)
    assert trizone_faults.list() == []
