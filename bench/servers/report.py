"""Turns counts into figures, and the figures of all rounds into medians, ratios and Markdown tables. Pure."""

import statistics
from collections.abc import Iterator, Mapping, Sequence

from bench.harness.load import Measured
from bench.harness.results import markdown_table
from bench.latency.clients import KINDS, Sample
from bench.servers.traced_node import CAUSES

type Figures = dict[str, float]
"""One measurement. A figure that could not be measured is absent."""
type Rows = Mapping[str, Figures]
"""By load or job."""

SPEED = {
    "requests_per_second": "requests/s",
    "items_per_second": "items/s",
    "item_mb_per_second": "items' MB/s",
    "p50_ms": "p50 ms",
    "p99_ms": "p99 ms",
    "small_get_p99_ms": "small get p99",
    "small_put_p99_ms": "small put p99",
    "job_seconds": "job s",
    "start_seconds": "start s",
    "heap_mb": "heap MB",
}
COST = {
    "faults_per_item": "faults/item",
    "reads_per_item": "reads/item",
    "reads_per_item_mb": "reads/MB of items",
    "read_kb_per_item": "KB read/item",
    "writes_per_item": "writes/item",
    "written_kb_per_item": "KB written/item",
    "cpu_us_per_item": "CPU µs/item",
    "cpu_s_per_gb": "nodes' CPU s/GB",
    "admin_cpu_s_per_gb": "auto-admin's CPU s/GB",
    "faults_per_second": "faults/s",
    "read_mb_per_second": "MB read/s",
    "kb_per_read": "KB/read",
    "volume_late_ms": "volume late ms",
}
EVENTS = {
    name: name.replace("_", " ")
    for name in ("failures", "small_failures", "unfinished", "checkpoints", "impairments", *CAUSES)
}
"""These are summed over the rounds, because a median would hide a rare one."""
_BRIEF = (
    "requests_per_second",
    "items_per_second",
    "item_mb_per_second",
    "p99_ms",
    "small_get_p99_ms",
    "small_put_p99_ms",
    "faults_per_item",
    "reads_per_item_mb",
    "read_kb_per_item",
    "faults_per_second",
)


def load_figures(used: Figures, items: float, light: Sequence[Sample], measured: Measured) -> Figures:
    """Return a load's figures. Its rates leave out the wait for the writes that it has left behind."""
    figures = _figures(used | {"seconds": measured.seconds}, items, light)
    figures |= {"requests_per_second": len(measured.latencies) / measured.seconds, "failures": measured.errors}
    if measured.latencies:
        figures |= {"p50_ms": 1e3 * measured.percentile(0.5), "p99_ms": 1e3 * measured.percentile(0.99)}
    return figures


def job_figures(
    used: Figures, items: float, item_bytes: int, light: Sequence[Sample], puts: Sequence[Sample], *, is_finished: bool
) -> Figures:
    """Return a job's figures, with its time only if it has finished. `puts` went to the large table meanwhile."""
    figures = _figures(used, items, light) | ({"job_seconds": used["seconds"]} if is_finished else {"unfinished": 1})
    if megabytes := items * item_bytes / 1e6:
        figures |= {"item_mb_per_second": megabytes / used["seconds"], "reads_per_item_mb": used["reads"] / megabytes}
        figures |= {f"{name}_per_gb": 1e3 * used[name] / megabytes for name in ("cpu_s", "admin_cpu_s") if name in used}
    if puts:
        figures["p99_ms"] = 1e3 * Measured([each.seconds for each in puts]).percentile(0.99)
        figures["failures"] = sum(each.has_failed for each in puts)
    return figures


def _figures(used: Figures, items: float, light: Sequence[Sample]) -> Figures:
    quotients = {
        "items_per_second": (items, used["seconds"] if items else 0),
        "faults_per_item": (used["loop_faults"], items),
        "reads_per_item": (used["reads"], items),
        "read_kb_per_item": (used["read_bytes"] / 1e3, items),
        "writes_per_item": (used["writes"], items),
        "written_kb_per_item": (used["written_bytes"] / 1e3, items),
        "cpu_us_per_item": (used["cpu_s"] * 1e6, items),
        "faults_per_second": (used["loop_faults"], used["seconds"]),
        "read_mb_per_second": (used["read_bytes"] / 1e6, used["seconds"]),
        "kb_per_read": (used["read_bytes"] / 1e3, used["reads"]),
        "volume_late_ms": (used["late_ns"] / 1e6, used["reads"] + used["writes"]),
    }
    figures = used | {name: above / below for name, (above, below) in quotients.items() if below}
    for kind in KINDS:
        if seconds := [each.seconds for each in light if each.kind == kind]:
            figures[f"small_{kind}_p99_ms"] = 1e3 * Measured(seconds).percentile(0.99)
    return figures | {"items": items, "small_failures": sum(each.has_failed for each in light)}


def summary(rounds: Sequence[Figures]) -> Figures:
    """Return the sum of each event, and the median of each other figure."""
    values: dict[str, list[float]] = {}
    for figures in rounds:
        for name, value in figures.items():
            values.setdefault(name, []).append(value)
    return {name: sum(each) if name in EVENTS else statistics.median(each) for name, each in values.items()}


def ratios(new: Rows, old: Rows) -> Rows:
    """Return new / old for the speeds and costs that both have."""
    return {
        row: {name: new[row][name] / old[row][name] for name in SPEED | COST if name in new[row] and old[row].get(name)}
        for row in new
        if row in old
    }


def brief(figures: Figures) -> str:
    """Return a line with the main figures, and with the events that have happened."""
    titles = SPEED | COST | EVENTS
    names = [*(name for name in _BRIEF if name in figures), *filter(figures.get, EVENTS)]
    return ", ".join(f"{titles[name]} {_cell(figures, name)}" for name in names)


def tables(title: str, rows: Rows) -> Iterator[str]:
    """Yield the tables of speeds, costs and events, without empty columns."""
    for columns in (SPEED, COST, EVENTS):
        if names := [name for name in columns if any(name in figures for figures in rows.values())]:
            cells = {row: [_cell(figures, name) for name in names] for row, figures in rows.items()}
            yield markdown_table(title, [columns[name] for name in names], cells)


def _cell(figures: Figures, name: str) -> str:
    if (value := figures.get(name)) is None:
        return "–"
    digits = 0 if value >= 100 or name in EVENTS else 1 if value >= 10 else 2
    return f"{value:,.{digits}f}"
