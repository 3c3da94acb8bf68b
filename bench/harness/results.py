"""The results of a comparison: every round's figures, their medians with spread and ratios, and a plot."""

import datetime
import json
import os
import platform
import shlex
import statistics
import sys
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path

QUARTILES_FROM = 8
"""With fewer rounds, the spread is the whole range. With more, that has a table of its own."""
COLORS = ("#d62728", "#1f77b4", "#aec7e8", "#2ca02c", "#98df8a", "#9467bd", "#8c564b", "#ff7f0e")


@dataclass
class Results:
    """`rounds` has the figures by workload and server, with 0 where a server lacks the operation.

    Each of the `subjects` is compared with every other server. `details` only go into the JSON file.
    """

    unit: str
    subjects: tuple[str, ...]
    rounds: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    details: list[dict[str, object]] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    def add(self, server: str, figures: Mapping[str, float]) -> None:
        """Add a round's figures, by workload."""
        for workload, figure in figures.items():
            self.rounds.setdefault(workload, {}).setdefault(server, []).append(round(figure, 2))

    def tables(self) -> str:
        """In Markdown: the figures, and the ratios between figures of the same round."""
        first = next(iter(self.rounds.values()))
        count = len(first[self.subjects[0]])
        pairs = [(ours, other) for ours in self.subjects for other in first if other not in self.subjects]
        figures = {workload: [_summary(found[name]) for name in first] for workload, found in self.rounds.items()}
        ratios = {
            workload: [_summary(_ratios(found[ours], found[other])) for ours, other in pairs]
            for workload, found in self.rounds.items()
        }
        extremes = {workload: [_extremes(found[name]) for name in first] for workload, found in self.rounds.items()}
        spread = "quartiles" if count >= QUARTILES_FROM else "lowest and highest"
        return "\n".join(
            (
                f"Medians of {count} rounds, with the {spread}.\n",
                markdown_table(self.unit, first, figures),
                *([markdown_table("lowest and highest", first, extremes)] if count >= QUARTILES_FROM else []),
                *([markdown_table(f"ratio of {self.unit}", map(" / ".join, pairs), ratios)] if pairs else []),
                *(f"{warning}\n" for warning in self.warnings),
            )
        )

    def plot(self) -> str:
        """An SVG bar chart of each workload's medians, relative to the highest."""
        bars, y = [], 30
        for workload, found in self.rounds.items():
            medians = {server: statistics.median(figures) for server, figures in found.items()}
            largest = max(medians.values()) or 1.0
            bars.append(f'<text x="5" y="{y + 10}" font-weight="bold">{workload}</text>')
            for number, (server, median) in enumerate(medians.items()):
                y += 14
                width, color = 380 * median / largest, COLORS[number % len(COLORS)]
                bars.append(f'<text x="15" y="{y + 10}">{server}</text>')
                bars.append(f'<rect x="125" y="{y + 1}" width="{width:.1f}" height="11" fill="{color}"/>')
                bars.append(f'<text x="{130 + width:.1f}" y="{y + 10}">{_number(median)}</text>')
            y += 24
        size = f'width="580" height="{y + 10}" font-family="sans-serif" font-size="10"'
        head = f'<svg xmlns="http://www.w3.org/2000/svg" {size}>'
        return "\n".join((head, f'<text x="5" y="15" font-size="13">{self.unit}</text>', *bars, "</svg>", ""))

    def write(self, path: Path) -> None:
        """Write the figures, the tables and the plot under this name, with date, machine and command."""
        path.parent.mkdir(parents=True, exist_ok=True)
        date = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
        machine = f"{platform.machine()}, {os.cpu_count()} cores, {platform.system()}"
        machine += f", Python {platform.python_version()}"
        command = f'make bench-peers ARGS="{shlex.join(sys.argv[1:])}"'
        about = {"date": date, "machine": machine, "command": command}
        Path(f"{path}.json").write_text(json.dumps(about | asdict(self), indent=1) + "\n")
        Path(f"{path}.md").write_text(f"{date}, {machine},\n`{command}`\n\n{self.tables()}")
        Path(f"{path}.svg").write_text(self.plot())


def _ratios(ours: Sequence[float], others: Sequence[float]) -> list[float]:
    return [own / other for own, other in zip(ours, others, strict=True) if other]


def _summary(values: Sequence[float]) -> str:
    if not any(values):
        return "–"
    if len(values) == 1:
        return _number(values[0])
    low, *_, high = statistics.quantiles(values) if len(values) >= QUARTILES_FROM else (min(values), max(values))
    return f"{_number(statistics.median(values))} ({_number(low)} to {_number(high)})"


def _extremes(values: Sequence[float]) -> str:
    return f"{_number(min(values))} to {_number(max(values))}" if any(values) else "–"


def _number(value: float) -> str:
    return f"{value:,.{0 if value >= 100 else 1 if value >= 10 else 2}f}"


def markdown_table(corner: str, columns: Iterable[str], rows: Mapping[str, Sequence[str]]) -> str:
    """Return a table whose `rows` are named in the first column."""
    names = list(columns)
    lines = [(corner, *names), ("---", *["--:"] * len(names)), *((name, *cells) for name, cells in rows.items())]
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)
