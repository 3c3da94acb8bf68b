"""The checks that the drill adds to the workload's. Pure."""

import re
from collections.abc import Mapping

from trizone.scenario.checks import ScenarioCheck
from trizone.scenario.traffic import TrafficInterval
from trizone.scenario.workload.driver import PAUSE_LIMIT_S
from trizone.toolkit.client.status_model import PartitionStatus

type Authors = Mapping[str, Mapping[str, str]]
"""For each region, its items' keys and the regions that wrote them."""
CALM_PAUSE_MAX_S = PAUSE_LIMIT_S / 2
CALM_RATE_MIN = 15
"""Requests a second: about a tenth of what the workload tries to send."""
CALM_ERROR_SHARE_MAX = 0.02


def calm_problem(traffic: TrafficInterval, seconds: float) -> str:
    """Say why the traffic of so many seconds without a fault is too poor to go on, or return ""."""
    if traffic.longest_s >= CALM_PAUSE_MAX_S:
        return f"a call took {traffic.longest_s:.1f} s"
    if traffic.errors > CALM_ERROR_SHARE_MAX * traffic.requests:
        return f"{traffic.errors} of {traffic.requests} requests failed"
    if traffic.requests < CALM_RATE_MIN * seconds:
        return f"only {traffic.requests} requests were answered in {seconds:.0f} s"
    return ""


def rebuild_check(node: str, log: str, partition: PartitionStatus) -> ScenarioCheck:
    """Whether the node has logged a snapshot of the partition, and reports that it has applied entries after it."""
    name, expected = "rebuild", "snapshot and log refill a disk"
    positions = re.findall(rf"partition {partition.partition} is at position (\d+) by a snapshot", log)
    if not positions:
        return ScenarioCheck(name, False, expected, f"{node} installed no snapshot")
    snapshot = int(positions[-1])
    applied = next((each.applied or 0 for each in partition.replicas if each.node == node), 0)
    return ScenarioCheck(name, applied > snapshot, expected, f"snapshot at entry {snapshot:,}, log to {applied:,}")


def last_writer_check(winners: Mapping[str, str], apart: Authors, joined: Authors) -> ScenarioCheck:
    """Whether all regions hold exactly the last writes. It proves nothing if writes have crossed the cut."""
    name, expected = "last_writer", "the last writer wins"
    proofs = tuple(
        f"{region} has {key} from {items.get(key, 'nobody')} instead of {winners.get(key, 'nobody')}"
        for region, items in joined.items()
        for key in sorted({*winners, *items})
        if items.get(key) != winners.get(key)
    )
    if proofs:
        return ScenarioCheck(name, False, expected, proofs[0], proofs)
    if any(set(items.values()) != {region} for region, items in apart.items()):
        return ScenarioCheck(name, None, expected, "the regions were not cut apart")
    return ScenarioCheck(name, True, expected, "both regions hold the later puts and deletes")
