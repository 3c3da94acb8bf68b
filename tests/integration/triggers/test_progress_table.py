"""The internal table of triggers: its bound on failure records, its splits, and full disks."""

import pytest

from tests.support.waiting import eventually
from trizone.cluster.consumer import progress_table
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import partition_hash
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.progress import MappingProgress


@pytest.fixture
def rows(trizone_cluster):
    """Calls a method of one mapping's rows on the cluster's loop."""
    table = progress_table.ProgressTable(trizone_cluster._services.router.triggers.context, "mapping")

    def call(method, *arguments):
        return trizone_cluster._command(lambda: getattr(table, method)(*arguments))

    call("create", {})
    return call


def test_only_the_owner_saves_and_nobody_revives_a_deleted_row(rows):
    saves = [(2, "a", ""), (2, "b", ""), (4, "a", "a"), (3, "a", "a"), (5, "b", ""), (9, "a", "a"), (6, "", "b")]
    results = [rows("save", MappingProgress(version, owner), holder) for version, owner, holder in saves]
    assert results == [True, False, True, False, True, False, True]
    rows("delete")
    assert (rows("save", MappingProgress(1, "a"), ""), rows("load")) == (False, None)


def test_the_newest_failure_records_are_kept_also_across_a_split(rows, trizone_cluster, monkeypatch):
    monkeypatch.setattr(progress_table, "FAILURES_KEPT", 10)
    monkeypatch.setattr(progress_table, "PRUNE_EVERY", 1)
    topology = trizone_cluster._services.router.catalog.topology
    partition = topology.partition_for(topology.internal_table("triggers").id, partition_hash("S", "mapping"))
    for time_ms in range(25):
        rows("add_failure", Failure("any", "shard", time_ms, time_ms, time_ms))
        if time_ms == 20:
            trizone_cluster.split("(internal)", partition=partition.id)
    kept = rows("failures", 100)
    assert [each.time_ms for each in kept] == list(range(24, 14, -1))
    assert rows("failures", 3, kept[3].id) == kept[4:7]
    rows("delete")
    assert rows("failures", 100) == []


def test_leases_do_not_use_up_the_reserve_of_full_disks(rows, trizone_cluster, monkeypatch):
    monkeypatch.setattr(trizone_cluster._services.router.triggers.context.executor, "_request_time", 0.2)

    def is_saved():
        try:
            return rows("save", MappingProgress(rows("load").version + 1, "a"), "")
        except ApiError:
            return False

    trizone_cluster.faults.disk_full()
    eventually(lambda: not is_saved())
    trizone_cluster.faults.clear()
    eventually(is_saved)
    assert rows("load").owner == "a"
