"""A scrape with a sample for each of many tables does not hold up the event loop."""

import asyncio

from prometheus_client import CollectorRegistry, Gauge, generate_latest

from trizone.cluster.monitoring.status_server import _exposition


async def test_other_work_runs_during_a_scrape_and_does_not_change_it():
    registry = CollectorRegistry()
    for name in ("reads", "writes"):
        gauge = Gauge(name, "By table.", ["table"], registry=registry)
        for table in range(1000):
            gauge.labels(table).set(table)
    before = generate_latest(registry)
    asyncio.get_running_loop().call_soon(gauge.labels(0).set, 7)
    assert await _exposition(registry) == before
    assert registry.get_sample_value("writes", {"table": "0"}) == 7
