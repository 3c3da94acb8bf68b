"""The figures of all rounds, as Markdown tables."""

import statistics
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from bench.harness.load import Measured
from bench.harness.results import markdown_table
from bench.latency.clients import KINDS, Sample
from bench.latency.stalls import DiskStall

ROLES = ("router", "storagenode", "autoadmin")


@dataclass(frozen=True)
class Round:
    """One run of an activity. `heap_bytes` has the peak of each role's largest process."""

    seconds: float
    moved_bytes: int
    cpu_s: float
    heap_bytes: Mapping[str, float]
    samples: Sequence[Sample]
    stalls: Sequence[DiskStall] = ()

    def without_disks_own_stalls(self) -> Round:
        """Return the round without the requests that were under way during one of the disk's own stalls."""
        own = [stall for stall in self.stalls if stall.is_disks_own]
        spared = [
            sample
            for sample in self.samples
            if not any(sample.due_at < stall.ended and stall.began < sample.due_at + sample.seconds for stall in own)
        ]
        return replace(self, samples=spared)


type Rounds = Mapping[str, Sequence[Round]]
"""One version's rounds, by activity."""


def percentile_ms(rounds: Sequence[Round], kind: str, fraction: float) -> float:
    """Return a percentile of the requests of all these rounds. A failed request counts with the time that it took."""
    seconds = [sample.seconds for each in rounds for sample in each.samples if sample.kind == kind]
    return 1e3 * Measured(seconds).percentile(fraction)


def latency_table(version: str, found: Rounds) -> str:
    """Return the small requests' latency beside each activity."""
    columns = [f"{kind} {figure}" for kind in KINDS for figure in ("p50", "p99", "x calm", "worst round")]
    rows = {}
    for name, rounds in found.items():
        samples = [sample for each in rounds for sample in each.samples]
        cells = [cell for kind in KINDS for cell in _latency_cells(rounds, found.get("calm", ()), kind)]
        rows[name] = [*cells, str(len(samples)), str(sum(sample.has_failed for sample in samples))]
    return markdown_table(f"{version}, ms", [*columns, "requests", "failed"], rows)


def _latency_cells(rounds: Sequence[Round], calm: Sequence[Round], kind: str) -> list[str]:
    p50, p99 = percentile_ms(rounds, kind, 0.5), percentile_ms(rounds, kind, 0.99)
    worst = max(percentile_ms([each], kind, 0.99) for each in rounds)
    return [f"{p50:.1f}", f"{p99:.1f}", _ratio(p99, percentile_ms(calm, kind, 0.99)), f"{worst:.1f}"]


def stall_table(version: str, found: Rounds) -> str:
    """Return both kinds of stalls, and the median of the rounds' p99 of puts, with and without the disk's own."""
    spared = {name: [each.without_disks_own_stalls() for each in rounds] for name, rounds in found.items()}
    calm_p99 = _median_put_p99(spared["calm"]) if "calm" in spared else 0
    rows = {}
    for name, rounds in found.items():
        cells = []
        for is_own in (False, True):
            lengths = [stall.milliseconds for each in rounds for stall in each.stalls if stall.is_disks_own == is_own]
            cells += [str(len(lengths)), f"{max(lengths, default=0):.0f}"]
        p99 = _median_put_p99(spared[name])
        rows[name] = [*cells, f"{_median_put_p99(rounds):.1f}", f"{p99:.1f}", _ratio(p99, calm_p99)]
    columns = ["our stalls", "longest", "the disk's own", "longest", "median put p99", "without its own", "x calm"]
    return markdown_table(f"{version}, ms", columns, rows)


def _median_put_p99(rounds: Sequence[Round]) -> float:
    return statistics.median(percentile_ms([each], "put", 0.99) for each in rounds)


def speed_table(version: str, found: Rounds) -> str:
    """Return each activity's time, rate and CPU as medians of the rounds, and its peak heap."""
    rows = {}
    for name, rounds in found.items():
        rates = [each.moved_bytes / 1e6 / each.seconds for each in rounds]
        medians = (_seconds(rounds), statistics.median(rates))
        figures = (*medians, min(rates), max(rates), statistics.median(each.cpu_s for each in rounds))
        heaps = [max(each.heap_bytes.get(role, 0) for each in rounds) / 1e6 for role in ROLES]
        rows[name] = [*(f"{each:.1f}" for each in figures), *(f"{each:.0f}" for each in heaps)]
    columns = ["seconds", "MB/s", "worst", "best", "CPU s", *(f"{role} MB" for role in ROLES)]
    return markdown_table(version, columns, rows)


def comparison_table(title: str, new: Rounds, old: Rounds) -> str:
    """Return the ratios new / old."""
    figures: dict[str, Callable[[Sequence[Round]], float]] = {
        "get p99": lambda rounds: percentile_ms(rounds, "get", 0.99),
        "put p99": lambda rounds: percentile_ms(rounds, "put", 0.99),
        "seconds": _seconds,
        "MB/s": lambda rounds: statistics.median(each.moved_bytes / each.seconds for each in rounds),
    }
    rows = {name: [_ratio(figure(new[name]), figure(old[name])) for figure in figures.values()] for name in new}
    return markdown_table(title, figures, rows)


def _seconds(rounds: Sequence[Round]) -> float:
    return statistics.median(each.seconds for each in rounds)


def _ratio(value: float, base: float) -> str:
    return f"{value / base:.2f}" if base else "–"
