"""The fault wrong-clock in a single process, and what the status then says."""

import asyncio
import json
import re
import time
from contextlib import aclosing
from datetime import datetime
from email.utils import parsedate_to_datetime

import pytest

from tests.integration.faults.programs import KEYS, create_table, ids, key
from tests.support.launching import called
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.autoadmin import fault_controller
from trizone.cluster.net.aws_client import AwsClient
from trizone.cluster.runtime.clock import AdvancingClock
from trizone.cluster.security.signing import SigningKey
from trizone.cluster.timekeeping import keeper, reporting
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.faults import FaultError
from trizone.testing.embedded import advancing

HOUR = 3_600
NODES = FIRST, SECOND, THIRD = "us-east-1a-1", "us-east-1b-1", "us-east-1c-1"


@pytest.fixture(autouse=True)
def short_waits(monkeypatch):
    monkeypatch.setattr(fault_controller, "TIME_CALL_TIMEOUT_S", 0.05)
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", KEYS[0])
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", KEYS[1])


def clocks(cluster):
    """Return the state, the offset and whether deletions wait, by name, from `trizone status`."""
    found = json.loads(called("status", "--json", "--endpoint", cluster.endpoint).stdout).get("clocks", ())
    return {
        each["process"].split()[0]: (each["state"], round(each["offset_seconds"]), each["deletions_wait"])
        for each in found
    }


def table_with_an_hour_to_live(client):
    table = create_table(client)
    client.put_item(TableName=table, Item=key("a") | {"ends": {"N": str(int(time.time()) + HOUR)}})
    client.update_time_to_live(TableName=table, TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})
    return table


@pytest.mark.parametrize("process", [FIRST, "router", "auto-admin"])
def test_the_status_names_the_process_until_the_fault_ends(trizone_cluster, trizone_faults, process):
    with trizone_faults.wrong_clock(process, -90):
        eventually(lambda: clocks(trizone_cluster) == {process: ("wrong", -90, False)})
        with trizone_faults.wrong_clock(process, HOUR):
            eventually(lambda: clocks(trizone_cluster) == {process: ("wrong", HOUR, False)})
    eventually(lambda: not clocks(trizone_cluster), timeout=reporting.EXPIRY_S / 2)


@pytest.mark.extended
def test_a_replicator_and_each_of_three_auto_admins_can_be_shifted():
    with Cluster(other_regions=["eu-west-1"], auto_admins=3) as cluster:
        with cluster.faults.wrong_clock("replicator", 60):
            eventually(lambda: clocks(cluster) == {"replicator": ("wrong", 60, False)})
        with pytest.raises(FaultError, match="give the address of one"):
            cluster.faults.wrong_clock("auto-admin", 60)
        members = json.loads(called("status", "--json", "--endpoint", cluster.endpoint).stdout)["auto_admins"]
        for offset, member in zip((10, 20, 30), members, strict=True):
            with cluster.faults.wrong_clock(member["name"], offset):
                eventually(lambda offset=offset: clocks(cluster) == {"auto-admin": ("wrong", offset, False)})


def test_a_wrong_router_accepts_right_signatures_and_sends_the_right_date(trizone_faults, no_retries):
    def date():
        return parsedate_to_datetime(no_retries.list_tables()["ResponseMetadata"]["HTTPHeaders"]["date"]).timestamp()

    trizone_faults.wrong_clock("router", 24 * HOUR)
    cached = date()
    eventually(lambda: date() != cached)
    assert date() == pytest.approx(time.time(), abs=60)


async def test_outgoing_signatures_have_neither_the_shift_nor_the_advance():
    async def echo_date(reader, writer):
        date = re.search(rb"x-amz-date: (\w{16})", await reader.readuntil(b"\r\n\r\n"))[1]
        writer.write(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 16\r\n\r\n" + date)
        writer.close()

    clock = AgreedClock(AdvancingClock(HOUR))
    clock.shift(24 * HOUR)
    async with await asyncio.start_server(echo_date, "127.0.0.1", 0) as server:
        url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"
        async with aclosing(AwsClient(url, SigningKey(*KEYS, "us-east-1"), clock)) as client:
            answer = await client.send("GET", "/", {}, b"", 10)
    assert datetime.fromisoformat(answer.body.decode()).timestamp() == pytest.approx(time.time(), abs=60)


@pytest.mark.extended
def test_items_expire_by_the_advanced_time_whichever_node_is_wrong_and_a_reset_ends_the_fault():
    with Cluster() as cluster:
        client = cluster.client()
        table = table_with_an_hour_to_live(client)
        for node in NODES:
            cluster.faults.clear()
            cluster.faults.wrong_clock(node, 2 * HOUR)
            cluster.advance_clock(60)
            assert ids(client, table) == "a"
        cluster.restart(THIRD)
        cluster.advance_clock(HOUR)
        assert ids(client, table) == ""
        eventually(lambda: clocks(cluster) == {THIRD: ("wrong", 2 * HOUR, False)})
        cluster.reset()
        assert not clocks(cluster)


@pytest.mark.rotating
def test_deletions_wait_while_another_zone_is_down(monkeypatch):
    monkeypatch.setattr(reporting, "GRACE_S", 0.1)
    monkeypatch.setattr(keeper, "ROUND_INTERVAL_S", 0.1)
    with Cluster() as cluster:
        client = cluster.client()
        table = table_with_an_hour_to_live(client)
        cluster.kill(THIRD)
        with cluster.faults.wrong_clock(FIRST, 2 * HOUR), monkeypatch.context() as impatient:
            waiting = dict.fromkeys((SECOND, "router", "auto-admin"), ("right", 0, True))
            eventually(lambda: clocks(cluster) == {FIRST: ("wrong", 2 * HOUR, True), **waiting})
            assert ids(client, table) == "a"
            impatient.setattr(advancing, "LEADER_SECONDS", 1)
            with pytest.raises(TimeoutError, match="No two zones agree on the time, so the clock has not moved"):
                cluster.advance_clock(2 * HOUR)
        cluster.advance_clock(2 * HOUR)
        assert ids(client, table) == ""
        eventually(lambda: not clocks(cluster))


def test_a_second_zone_is_refused_while_the_first_may_be_wrong(trizone_faults):
    with trizone_faults.wrong_clock(FIRST, HOUR) as first:
        trizone_faults.wrong_clock("router", HOUR)
        with pytest.raises(FaultError, match=f"Clear fault {first.id} in us-east-1a first"):
            trizone_faults.wrong_clock(SECOND, HOUR)
        frozen = trizone_faults.freeze(FIRST)
    with frozen, pytest.raises(FaultError, match="us-east-1a-1 hangs"):
        trizone_faults.wrong_clock(SECOND, HOUR)
    assert trizone_faults.wrong_clock(SECOND, HOUR).active


@pytest.mark.parametrize(
    ("process", "offset", "problem"),
    [
        ("replicator", 60, "no process 'replicator'; the processes are auto-admin at .*, router at .*, us-east-1a-1"),
        (None, 60, "needs a process"),
        (FIRST, None, "needs an offset"),
        (FIRST, 0, "other than 0"),
        *((FIRST, offset, "at `offset`") for offset in (2e9, -2e9, float("nan"), "2h")),
    ],
)
def test_bad_options_are_refused(trizone_faults, monkeypatch, process, offset, problem):
    monkeypatch.setattr(fault_controller, "CONNECT_TIMEOUT_S", 0)
    with pytest.raises(FaultError, match=problem):
        trizone_faults.wrong_clock(process, offset)


@pytest.mark.parametrize(
    ("wanted", "matches"), [("router", True), ("router-1", True), ("router-2", False), ("", False)]
)
def test_a_numbered_process_also_goes_by_its_role(wanted, matches):
    assert reporting.is_called("router-1 at 127.0.0.1:8001", wanted) == matches
