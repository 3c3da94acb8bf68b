"""The results file: what was measured, where and when, with the figures of every round."""

from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from bench.figures.sizes import Size

RESULTS = Path("bench/results/figures.json")


class UnavailableError(Exception):
    """A section cannot run on this machine. The message is shown in the manual, and follows "because"."""


@dataclass(frozen=True)
class Setup:
    """The version, the machine and the sizes with which a section was measured."""

    version: str
    cores: int
    processor: str
    memory_gib: int
    python: str
    has_extension: bool
    size: Size


@dataclass(frozen=True)
class Stamp:
    """One call of the command. `was_busy` says whether other programs were running when it began."""

    time: str
    commit: str
    was_busy: bool


@dataclass
class Figures:
    """`rounds` has each round's value by row and column. `notes` are sentences about failed requests."""

    rounds: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)

    def add(self, row: str, values: dict[str, float]) -> None:
        """Add one round's values, by column."""
        for column, value in values.items():
            self.rounds.setdefault(row, {}).setdefault(column, []).append(value)

    def note_failures(self, row: str, count: float) -> None:
        """Note a round's failed requests, if there are any."""
        if count:
            self.notes.append(f"{row}: {count:.0f} requests of a round failed.")


@dataclass(frozen=True)
class Section:
    """The outcome of one section. If it has a `problem`, it has no figures."""

    setup: Setup
    stamp: Stamp
    seconds: float = 0.0
    figures: Figures = field(default_factory=Figures)
    problem: str = ""


@dataclass
class Record:
    """The latest outcome of each section. Those of one call have the same setup and stamp."""

    sections: dict[str, Section] = field(default_factory=dict)


def read_record(path: Path) -> Record:
    """Read a results file."""
    return msgspec.json.decode(path.read_bytes(), type=Record)


def write_record(path: Path, record: Record) -> None:
    """Replace a results file in one step, so that an interrupt loses no finished section."""
    path.parent.mkdir(parents=True, exist_ok=True)
    unfinished = path.with_suffix(".new")
    unfinished.write_bytes(msgspec.json.format(msgspec.json.encode(record), indent=1) + b"\n")
    unfinished.replace(path)
