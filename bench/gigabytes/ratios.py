"""Compares the figures of runs with their limits. Pure."""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

type Figures = Mapping[str, float]

FLAT = {
    "heap": "heap at rest",
    "peak heap": "heap at its peak",
    "restart": "restart",
    "passed": "system calls' bytes per byte put",
    "device": "device's bytes per byte put",
}
FLAT_MAX = 1.5
PROPORTIONAL = ("rebuild", "backup", "restore", "split")
PROPORTIONAL_MAX = 1.2
"""Times the growth of the data."""


class Ratio(NamedTuple):
    """A quotient of two figures, and the most that it may be."""

    name: str
    value: float
    limit: float

    @property
    def holds(self) -> bool:
        """Whether it is within its limit."""
        return self.value <= self.limit

    def __str__(self) -> str:
        return f"{self.name:58} {self.value:6.2f} x, at most {self.limit:5.2f}  {'ok' if self.holds else 'MISSED'}"


def ratios(runs: Mapping[float, Figures], older: Figures) -> Iterator[Ratio]:
    """Yield each ratio whose figures were measured. `runs` is by gigabytes; `older` is another commit's largest."""
    low, high = min(runs), max(runs)
    small, large = runs[low] if low < high else {}, runs[high]
    growth, size = f"{high:g} GB / {low:g} GB", f"at {high:g} GB"
    for name, above, below, limit in (
        *((f"{text}, {growth}", large.get(name), small.get(name), FLAT_MAX) for name, text in FLAT.items()),
        *(
            (f"{name}, {growth}", large.get(name), small.get(name), PROPORTIONAL_MAX * high / low)
            for name in PROPORTIONAL
        ),
        (f"idle power cut / restart, {size}", large.get("idle-cut"), large.get("restart"), 2.0),
        (f"busy power cut / the other commit's, {size}", large.get("busy-cut"), older.get("busy-cut"), 0.2),
        (f"disk at rest / the other commit's, {size}", large.get("disk"), older.get("disk"), 1.0),
        (f"disk after / before deleting 90 %, {size}", large.get("disk left"), large.get("disk"), 0.3),
        (f"idle rebuild / synced copy, {size}", large.get("rebuild"), large.get("copy"), 4.0),
        (f"p99 during / before a rebuild, {size}", large.get("p99 rebuilding"), large.get("p99"), 3.0),
    ):
        if above is not None and below:
            yield Ratio(name, above / below, limit)
