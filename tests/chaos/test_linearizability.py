"""Clients work on a few items while nodes are killed; what they saw could have come from one copy."""

import time
from collections.abc import Sequence
from pathlib import Path
from random import Random

import pytest

from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.kills import Killer, Target
from tests.chaos.harness.load import Load, create_table, under_load
from tests.chaos.harness.real_cluster import RealCluster, running_cluster
from tests.chaos.harness.report import Report
from tests.chaos.harness.workloads import SEED, WorkloadClient, violations, working
from tests.simulation.workloads.items import ItemWorkload, table_definition
from trizone.scenario.checkers.history import ItemHistory

CLIENTS = 8
LEADER: Target = "leader"
FROZEN: Target = "frozen leader"


@pytest.mark.extended
@pytest.mark.timeout(240)
async def test_items_are_linearizable_while_nodes_are_killed(tmp_path: Path, report: Report) -> None:
    await checked_under_kills(tmp_path / "data", [LEADER, FROZEN], report)


@pytest.mark.soak(minutes=2)
@pytest.mark.slow
@pytest.mark.timeout(900)
async def test_items_are_linearizable_while_anything_is_killed(tmp_path: Path, report: Report) -> None:
    await checked_under_kills(tmp_path / "data", [*[LEADER, FROZEN] * 6, "auto-admin", "router", "all", LEADER], report)


async def checked_under_kills(data: Path, targets: Sequence[Target], report: Report) -> None:
    """Kill `targets` one after the other beside the shared mixed workload, and check its history."""
    history = ItemHistory(time.monotonic)
    async with running_cluster(data, "--routers", "2") as cluster:
        admin = _client(cluster, "admin")
        await create_table(admin)
        await admin.call("CreateTable", table_definition())
        load = Load()  # tells the killer when the cluster serves again
        killer = Killer(cluster, load, Random(SEED))
        probes = [_client(cluster, f"probe-{number}") for number in range(3)]
        workloads = [
            ItemWorkload(WorkloadClient(_client(cluster, f"client-{number}")), history, Random(f"{SEED} {number}"))
            for number in range(CLIENTS)
        ]
        async with under_load(load, probes, SEED), working(workloads):
            for target in targets:
                report.say(f"linearizability: {await killer.kill(target)}")
        for key in sorted(set().union(*(workload.all_keys() for workload in workloads))):
            assert await workloads[0].read(key, consistent=True), f"{key} cannot be read"
    report.say(f"linearizability: {len(history.operations)} operations, {len(killer.kills)} kills")
    assert list(violations(history)) == []


def _client(cluster: RealCluster, name: str) -> HttpClient:
    return HttpClient("127.0.0.1", cluster.port, name, Random(f"{SEED} {name}"))
