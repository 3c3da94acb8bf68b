"""How long a partition takes no writes when the node of its leader dies, over many deaths, as p50 and p99."""

import time
from pathlib import Path
from random import Random

import pytest

from tests.chaos.harness.gaps import percentile
from tests.chaos.harness.http_client import HttpClient
from tests.chaos.harness.kills import Killer, summary
from tests.chaos.harness.load import Load, create_table, under_load, values_found
from tests.chaos.harness.real_cluster import running_cluster
from tests.chaos.harness.replicas import differing_replicas
from tests.chaos.harness.report import Report
from tests.chaos.harness.timeline import Marked, watched_leaders, write_timeline

KILLS = 200
WRITERS = 24
P99_S_MAX = 2.0
"""The bound only means something on a machine that has nothing else to do."""
P99_S_MAX_SHARED = 10.0
"""Beside other tests, as in CI."""
SEED = 20_267


@pytest.mark.parametrize(
    ("kills", "p99_s_max"),
    [
        pytest.param(1, P99_S_MAX_SHARED, id="once", marks=[pytest.mark.extended, pytest.mark.timeout(240)]),
        pytest.param(None, P99_S_MAX, id="often", marks=[pytest.mark.soak(minutes=15), pytest.mark.timeout(5_400)]),
    ],
)
async def test_writes_stand_still_for_less_than_two_seconds(
    tmp_path: Path, report: Report, request: pytest.FixtureRequest, kills: int | None, p99_s_max: float
) -> None:
    data, kills = tmp_path / "data", kills or int(request.config.getoption("--kills", default=KILLS))
    async with running_cluster(data, "--routers", "2", "--leaders", "spread") as cluster:
        reader = HttpClient("127.0.0.1", cluster.port, "reader", Random(SEED))
        await create_table(reader)
        load = Load()
        killer = Killer(cluster, load, Random(SEED))
        writers = [
            HttpClient("127.0.0.1", cluster.port, f"writer-{number}", Random(f"{SEED} {number}"))
            for number in range(WRITERS)
        ]
        began = time.monotonic()
        async with watched_leaders(cluster) as watch, under_load(load, writers, SEED):
            for _ in range(kills):
                await killer.kill("leader")
        ended = time.monotonic()
        items, counters = await values_found(reader)
        await reader.close()
        await cluster.whole()
    gaps = [gap for kill in killer.kills for partition, gap in kill.gaps.items() if partition in kill.led]
    p50, p99 = percentile(gaps, 0.5), percentile(gaps, 0.99)
    measured = {"p50_s": round(p50, 3), "p99_s": round(p99, 3), "max_s": round(max(gaps), 3), "gaps": len(gaps)}
    report.write("unavailability", {**measured, **summary(load, killer.kills, began, ended)})
    marked = [Marked(kill.name, kill.at, kill.recovered) for kill in killer.kills]
    write_timeline(report, "unavailability", load, watch, marked, began, ended)
    report.say(
        f"unavailability: {kills} kills of a node that leads, {len(gaps)} partitions led there; writes stood still for "
        f"p50 {p50:.2f} s, p99 {p99:.2f} s, at most {max(gaps):.2f} s; {len(load.failed)} writes failed for good"
    )
    assert list(differing_replicas(data)) == []
    assert load.ledger.faults_of_items(items) == []
    assert load.ledger.faults_of_counters(counters) == []
    assert load.failed == [], "two zones could serve all the time"
    assert p99 <= p99_s_max
