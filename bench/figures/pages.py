"""Fills the marked blocks of the manual's pages from a results file."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Callable
from pathlib import Path

from bench.figures import tables
from bench.figures.record import Figures, Record, Stamp
from bench.figures.sizes import Size
from bench.harness.results import markdown_table

PAGES = (Path("README.md"), Path("docs/running/performance.md"), Path("docs/running/sizing.md"))
BLOCK = re.compile(r"(?ms)^<!-- figures: ([\w-]+) -->\n.*?^<!-- end of figures -->$")
COLUMNS = 120
TABLES: dict[str, tuple[str, Callable[[Figures, Size], tables.Table]]] = {
    "requests": ("requests", tables.requests),
    "single-client": ("requests", tables.single_client),
    "etcd": ("etcd", tables.comparison),
    "emulators": ("emulators", tables.comparison),
    "background": ("background", tables.background),
    "jobs": ("jobs", tables.jobs),
    "failover": ("failover", tables.failover),
    "data": ("data", tables.data),
    "cold": ("cold", tables.cold),
}
"""By block, the section that it shows and its table. The blocks `method` and `headline` draw on several sections."""


def rendered(page: str, record: Record) -> str:
    """Return the page with all its blocks made anew."""

    def fill(block: re.Match[str]) -> str:
        paragraphs = "\n\n".join(_paragraphs(block[1], record))
        return f"<!-- figures: {block[1]} -->\n\n{paragraphs}\n\n<!-- end of figures -->"

    return BLOCK.sub(fill, page)


def write_pages(record: Record, source: Path, target: Path) -> None:
    """Render the pages of the folder `source` into the folder `target`, which may be the same."""
    for page in PAGES:
        text = rendered((source / page).read_text(encoding="utf-8"), record)
        (target / page).parent.mkdir(parents=True, exist_ok=True)
        (target / page).write_text(text, encoding="utf-8")


def problem_of(record: Record, name: str) -> str:
    """Return a sentence on why a section has no figures, or nothing if it has them."""
    section = record.sections.get(name)
    reason = section.problem if section else "the run did not include it"
    return f"The section `{name}` was not measured, because {reason}." if reason else ""


def _paragraphs(block: str, record: Record) -> list[str]:
    if block == "method":
        return _method(record)
    if block == "headline":
        return _headline(record)
    name, make = TABLES[block]
    if problem := problem_of(record, name):
        return [_wrapped(problem)]
    figures = record.sections[name].figures
    table = make(figures, record.setup.size)
    notes = [_wrapped(f"Failed requests: {' '.join(figures.notes)}")] if figures.notes else []
    return [_wrapped(table.caption), table.markdown.rstrip(), *notes]


def _method(record: Record) -> list[str]:
    setup, rounds = record.setup, record.setup.size.rounds
    sentences = [
        f"These figures are of Trizone {setup.version}, measured {_when(record.stamp)}.",
        f"The machine has {setup.cores} cores ({setup.processor}) and {setup.memory_gib} GiB of memory,",
        f"and runs Python {setup.python} {'with' if setup.has_extension else 'without'} Trizone's C extension.",
    ]
    if rounds > 1:
        sentences.append(f"Each figure is the median of {rounds} rounds, with the lowest and highest in brackets.")
    else:
        sentences.append("Each figure is from a single round.")
    for name, section in record.sections.items():
        if section.stamp != record.stamp and not section.problem:
            sentences.append(f"The section `{name}` was measured separately, {_when(section.stamp)}.")
    return [_wrapped(" ".join(sentences)), *_warnings(record)]


def _headline(record: Record) -> list[str]:
    rows: dict[str, list[str]] = {}
    problems = []
    for name in ("etcd", "emulators"):
        if problem := problem_of(record, name):
            problems.append(_wrapped(problem))
        else:
            rows |= tables.headline_rows(record.sections[name].figures)
    table = markdown_table("compared with", ["concurrent gets", "concurrent puts", "Trizone's worst"], rows)
    return [*([table.rstrip()] if rows else []), *problems, *_warnings(record)]


def _warnings(record: Record) -> list[str]:
    if record.setup.size.is_tiny:
        return ["**These figures are of a tiny test run, and mean nothing.**"]
    if any(section.stamp.was_busy for section in record.sections.values() if not section.problem):
        return ["**Other programs were running, so these figures are provisional.**"]
    return []


def _when(stamp: Stamp) -> str:
    return f"on {stamp.time.partition('T')[0]} at commit `{stamp.commit}`"


def _wrapped(text: str) -> str:
    return textwrap.fill(text, COLUMNS, break_on_hyphens=False)
