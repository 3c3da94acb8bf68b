"""The Cluster page's charts of latency and errors, from the histories of several routers.

A router's history is a `TrafficPage`, with one list of `Counts` for each step of `STEP_S` seconds, oldest first. That
list has a count for each of `ERROR_KINDS`, followed by one for each latency bucket. `SECONDS` has the buckets' upper
bounds, and a last bucket takes all slower requests.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from trizone.cluster.monitoring.histogram import SECONDS
from trizone.cluster.monitoring.traffic import ERROR_KINDS, STEP_S, STEPS_KEPT, Counts, TrafficPage
from trizone.console.model.actions import Json
from trizone.console.model.charts import AMBER, GREY, INDIGO, RED, time_chart

QUANTILES: Final = {"Median": 0.5, "99th percentile": 0.99}


class TrafficCharts(NamedTuple):
    """ECharts' options, and a sentence on what they cover."""

    latency: Json
    errors: Json
    note: str


def traffic_charts(pages: Iterable[tuple[float, TrafficPage]], routers: int) -> TrafficCharts:
    """Add up one page for each router, given with its age in seconds. The cluster has `routers` in all."""
    # Each router's counts by the second of their step, which is 0 for now and negative before.
    by_time: defaultdict[int, list[Counts]] = defaultdict(list)
    for age_s, page in pages:
        for ago, counts in zip(range(round(age_s / STEP_S), STEPS_KEPT), reversed(page.steps), strict=False):
            by_time[-ago * STEP_S].append(counts)
    steps = {at: [sum(each) for each in zip(*by_time[at], strict=False)] for at in sorted(by_time)}
    buckets = {at: counts[len(ERROR_KINDS) :] for at, counts in steps.items()}
    dots = {"showSymbol": True, "symbol": "circle", "symbolSize": 4}  # a step between idle ones has no line
    latency = [
        {"name": name, "data": [[at, quantile_ms(each, share)] for at, each in buckets.items()], **dots}
        for name, share in QUANTILES.items()
    ]
    errors = [
        {"name": name, "data": [[at, counts[place] / STEP_S] for at, counts in steps.items()]}
        for place, name in enumerate(ERROR_KINDS)
    ]
    note = f"Reads and writes of items in the last five minutes: {sum(map(sum, buckets.values())):,}."
    if any(counts[len(ERROR_KINDS) - 1] for counts in steps.values()):
        note += " Other client errors include failed conditions and conflicts, which a drill causes on purpose."
    if 0 < (reached := len(by_time[0])) < routers:
        note += f" The newest figures come from {reached} of {routers} routers."
    return TrafficCharts(time_chart(latency, (INDIGO, AMBER)), time_chart(errors, (RED, AMBER, GREY)), note)


def quantile_ms(buckets: Sequence[int], share: float) -> float | None:
    """Estimate a quantile by interpolating within its bucket, as Prometheus does. Return None without requests."""
    rank = share * sum(buckets)
    for (low, high), count in zip(pairwise((0, *SECONDS, SECONDS[-1])), buckets, strict=False):
        if count and rank <= count:
            return round(1000 * (low + (high - low) * rank / count), 2)
        rank -= count
    return None
