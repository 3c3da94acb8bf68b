"""Fills the marked blocks of the manual's pages from a results file."""

import re
import textwrap
from collections.abc import Callable
from pathlib import Path

from bench.figures import tables
from bench.figures.record import Figures, Record, Setup, Stamp
from bench.figures.sizes import Size
from bench.harness.results import markdown_table

PAGES = (Path("README.md"), Path("docs/running/performance.md"), Path("docs/running/sizing.md"))
BLOCK = re.compile(r"(?ms)^<!-- figures: ([\w-]+) -->\n.*?^<!-- end of figures -->$")
COLUMNS = 120
TABLES: dict[str, tuple[str, Callable[[Figures, Size], tables.Table]]] = {
    "steady": ("steady", tables.steady),
    "steady-headline": ("steady", tables.steady_headline),
    "requests": ("requests", tables.requests),
    "single-client": ("requests", tables.single_client),
    "partitions": ("partitions", tables.partitions),
    "etcd": ("etcd", tables.comparison),
    "emulators": ("emulators", tables.comparison),
    "background": ("background", tables.background),
    "jobs": ("jobs", tables.jobs),
    "failover": ("failover", tables.failover),
    "data": ("data", tables.data),
    "cold": ("cold", tables.cold),
}
"""By block, the section that it shows and its table. The blocks `method` and `headline` draw on several sections."""
COMPARED = {"etcd": "etcd", "emulators": "the emulators"}
"""The sections of the headline, with their names in a sentence."""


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
    table = make(figures, record.sections[name].setup.size)
    notes = [_wrapped(f"Failed requests: {' '.join(figures.notes)}")] if figures.notes else []
    return [_wrapped(table.caption), table.markdown.rstrip(), *notes]


def _method(record: Record) -> list[str]:
    """Return a paragraph for each call that has measured some of the sections."""
    calls: dict[tuple[Setup, Stamp], list[str]] = {}
    for name, section in record.sections.items():
        if not section.problem:
            calls.setdefault((section.setup, section.stamp), []).append(f"`{name}`")
    paragraphs = [
        _call("These figures" if len(calls) == 1 else f"The figures of {_listed(names)}", setup, stamp)
        for (setup, stamp), names in calls.items()
    ]
    return [*paragraphs, *_warnings(record)]


def _call(subject: str, setup: Setup, stamp: Stamp) -> str:
    return _wrapped(
        f"{subject} are of Trizone {setup.version}, measured on {stamp.time.partition('T')[0]} at commit"
        f" `{stamp.commit}`. The machine has {setup.cores} cores ({setup.processor}) and {setup.memory_gib} GiB of"
        f" memory, and runs Python {setup.python} {'with' if setup.has_extension else 'without'} Trizone's C extension."
        f" Each figure is {_rounds(setup.size)}."
    )


def _rounds(size: Size, length: str = "") -> str:
    if size.rounds == 1:
        return f"from a single round{length}"
    return f"the median of {size.rounds} rounds{length}, with the lowest and highest in brackets"


def _headline(record: Record) -> list[str]:
    rows: dict[str, list[str]] = {}
    methods: dict[str, list[str]] = {}
    problems = []
    for name, title in COMPARED.items():
        if problem := problem_of(record, name):
            problems.append(_wrapped(problem))
        else:
            rows |= tables.headline_rows(record.sections[name].figures)
            size = record.sections[name].setup.size
            methods.setdefault(_rounds(size, f" of {size.headline_s:g} s"), []).append(title)
    table = markdown_table(
        "compared with", ["concurrent gets", "concurrent puts", "lowest ratio, and its request"], rows
    )
    legend = " ".join(f"For {_listed(titles)}, each figure is {method}." for method, titles in methods.items())
    return [*([table.rstrip(), _wrapped(legend)] if rows else []), *problems, *_warnings(record)]


def _warnings(record: Record) -> list[str]:
    sections = [section for section in record.sections.values() if not section.problem]
    if any(section.setup.size.is_tiny for section in sections):
        return ["**These figures are of a tiny test run, and mean nothing.**"]
    if any(section.stamp.was_busy for section in sections):
        return ["**Other programs were running, so these figures are provisional.**"]
    return []


def _listed(names: list[str]) -> str:
    return " and ".join(filter(None, (", ".join(names[:-1]), names[-1])))


def _wrapped(text: str) -> str:
    return textwrap.fill(text, COLUMNS, break_on_hyphens=False)
