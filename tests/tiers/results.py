"""The results of tests, and the file to which pytest appends each one as soon as it is known."""

import json
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

COLLECTION = "collection"
"""Stands in place of a test's name for the start of pytest and its collection."""


class Result(NamedTuple):
    """One test, including its set-up and tear-down."""

    test: str
    outcome: str
    seconds: float
    skip_reason: str = ""
    cpu_s: float = 0.0

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]

    @property
    def has_failed(self) -> bool:
        return self.outcome == "failed"


class Finished(NamedTuple):
    """A stage with its exit status."""

    name: str
    status: int
    results: Sequence[Result]


def append_result(path: Path, result: Result) -> None:
    """Add a result on a new line, also after one that an interruption has cut short."""
    with path.open("a") as file:
        file.write("\n" + json.dumps(result))


def read_results(path: Path) -> list[Result]:
    """Return the whole results in a file, oldest first. A missing file has none."""
    results = []
    with suppress(FileNotFoundError):
        for line in path.read_bytes().splitlines():
            with suppress(ValueError):
                results.append(Result(*json.loads(line)))
    return results
