"""On real processes, the status names a sick node or a broken link, and a mere restore impairs nobody."""

import asyncio
import os

import pytest

from bench.harness import load
from bench.harness.busy import busy_core
from bench.harness.calls import call, prepare
from bench.harness.requests import Requests, key_of
from bench.harness.server import impairments, running_cluster
from tests.support.waiting import eventually
from trizone.faults import Faults
from trizone.toolkit.client import connect

TABLE = "items"
SICKNESSES = {
    "slow-disk": lambda faults, node: faults.slow_disk(node, delay=0.4),
    "hung-disk": lambda faults, node: faults.slow_disk(node),
    "slow-process": lambda faults, node: faults.slow_node(node, share=0.1, period=0.5),
}
RESTORED_MEGABYTES = 200


def status_after_a_put(endpoint, data):
    call(endpoint, "PutItem", {"TableName": TABLE, "Item": key_of(0)})
    return connect(data).status()


def leaders(status):
    return {each.leader for each in status.partitions if each.table == TABLE}


@pytest.mark.timeout(180)
@pytest.mark.parametrize("reason", SICKNESSES)
@pytest.mark.slow
def test_a_sick_leader_is_named_and_gives_way(reason, tmp_path):
    with running_cluster(data := tmp_path / "data") as (endpoint, _):
        prepare(endpoint, TABLE)
        sick = leaders(status_after_a_put(endpoint, data)).pop()

        def is_spared():
            status = status_after_a_put(endpoint, data)
            named = [(each.node, each.reason) for each in status.impaired]
            return named == [(sick, reason)] and leaders(status).isdisjoint({sick, None})

        with SICKNESSES[reason](Faults(endpoint, ("", "")), sick):
            eventually(is_spared, timeout=60)
        assert impairments(data)
        eventually(lambda: not connect(data).status().impaired, timeout=60)


@pytest.mark.rotating
@pytest.mark.timeout(180)
def test_puts_pass_through_a_relay_while_the_link_to_their_leader_is_cut(tmp_path):
    with running_cluster(data := tmp_path / "data") as (endpoint, _):
        prepare(endpoint, TABLE)
        leader = leaders(status_after_a_put(endpoint, data)).pop()
        with Faults(endpoint, ("", "")).cut_link("router", leader):
            (link,) = eventually(lambda: status_after_a_put(endpoint, data).broken_links, timeout=60)
        assert (link.source.split()[0], link.target) == ("router-1", leader)
        assert link.relay not in (leader, None)
        eventually(lambda: not connect(data).status().broken_links, timeout=60)


@pytest.mark.soak(minutes=3)
@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_load_a_backup_and_a_restore_beside_a_busy_core_impair_nobody(tmp_path):
    with busy_core(), running_cluster(data := tmp_path / "data") as (endpoint, _):
        prepare(endpoint, TABLE)
        batches = _batches(Requests(endpoint, TABLE))
        assert not asyncio.run(load.run(endpoint, lambda: next(batches, None), 4)).errors
        arn = call(endpoint, "CreateBackup", {"TableName": TABLE, "BackupName": "all"})["BackupDetails"]["BackupArn"]
        eventually(
            lambda: call(endpoint, "ListBackups", {})["BackupSummaries"][0]["BackupStatus"] == "AVAILABLE", timeout=400
        )
        call(endpoint, "RestoreTableFromBackup", {"TargetTableName": "copy", "BackupArn": arn})
        eventually(
            lambda: call(endpoint, "DescribeTable", {"TableName": "copy"})["Table"]["TableStatus"] == "ACTIVE",
            timeout=400,
        )
    assert impairments(data) == []


def _batches(requests):
    """Yield batches of 25 items of 10 KB."""
    for first in range(0, RESTORED_MEGABYTES * 100, 25):
        items = ({**key_of(at), "data": {"S": os.urandom(5000).hex()}} for at in range(first, first + 25))
        yield requests.raw("BatchWriteItem", {"RequestItems": {TABLE: [{"PutRequest": {"Item": it}} for it in items]}})
