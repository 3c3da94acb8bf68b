"""How much each section measures: for the manual, and for a test."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from unittest.mock import patch


@dataclass(frozen=True)
class Size:
    """The lengths and amounts of a run. The results file keeps them, for the tables' captions."""

    rounds: int
    connections: int
    rate_s: float
    headline_s: float
    """The length of the loads that are compared with other servers, which the README quotes."""
    arrivals_per_second: int
    activity_s: float
    job_megabytes: float
    failover_s: float
    tables: int
    data_gigabytes: float
    rest_s: float
    cold_items: int
    cold_load_s: float
    is_tiny: bool = False


FULL = Size(
    rounds=3,
    connections=64,
    rate_s=1,
    headline_s=5,
    arrivals_per_second=200,
    activity_s=5,
    job_megabytes=25,
    failover_s=4,
    tables=100,
    data_gigabytes=0.05,
    rest_s=20,
    cold_items=150_000,
    cold_load_s=3,
)
"""Chosen so that a run takes about 50 minutes on two slow cores."""
TINY = Size(
    rounds=1,
    connections=4,
    rate_s=0.05,
    headline_s=0.05,
    arrivals_per_second=200,
    activity_s=0.2,
    job_megabytes=0.2,
    failover_s=0.5,
    tables=1,
    data_gigabytes=0.001,
    rest_s=0.2,
    cold_items=3_000,
    cold_load_s=0.2,
    is_tiny=True,
)
TINY_CONSTANTS = {
    "bench.elections.STALL_SECONDS": 0.1,
    "bench.elections.STEADY_SECONDS": 0.1,
    "bench.gigabytes.steps.RESTARTS": 1,
    "bench.harness.requests.ITEMS": 50,
    "bench.harness.requests.PREPARED": 50,
    "bench.harness.requests.QUERY_PARTITIONS": 2,
    "bench.harness.server.SETTLE_S": 0.2,
    "bench.peers.WARM_UP_S": 0,
    "bench.sick_nodes.WARM_UP_S": 0.2,
    "bench.steady.measuring.STORES": {"small": 300, "large": 600},
    "bench.steady.measuring.WARM_UP_S": 0,
}
"""The sizes for which the benchmarks have no options."""


@contextmanager
def constants_for(size: Size) -> Iterator[None]:
    """Shrink the benchmarks' fixed sizes during a tiny run."""
    with ExitStack() as stack:
        if size.is_tiny:
            for name, value in TINY_CONSTANTS.items():
                stack.enter_context(patch(name, value))
        yield
