"""One line of a verdict, and the evidence from which it is made."""

from __future__ import annotations

import threading
from typing import NamedTuple

from trizone.toolkit.terminal.text import counted

PROOFS_MAX = 10


class ScenarioCheck(NamedTuple):
    """One expectation, and what was observed. `name` is for programs, and `passed` is None if it is undecided.

    Each of the `proofs` is a violation in one line, followed by the operations that show it.
    """

    name: str
    passed: bool | None
    expected: str
    observed: str
    proofs: tuple[str, ...] = ()

    @property
    def result(self) -> str:
        """The word for `passed`."""
        return {True: "passed", False: "failed", None: "undecided"}[self.passed]


class CheckEvidence:
    """Collects from any thread what speaks for and against an expectation. It counts `noun`s, such as "read"."""

    def __init__(self, name: str, expected: str, noun: str) -> None:
        self._name, self._expected, self._noun = name, expected, noun
        self._checked = self._violations = 0
        self._proofs: list[str] = []
        self._doubt = ""
        self._lock = threading.Lock()

    def count(self, number: int = 1) -> None:
        """Note that so many more were checked."""
        with self._lock:
            self._checked += number

    def violate(self, summary: str, *operations: object) -> None:
        """Note a violation. Only the first ones keep their operations."""
        with self._lock:
            self._violations += 1
            if len(self._proofs) < PROOFS_MAX:
                self._proofs.append("\n".join([summary, *map(str, operations)]))

    def doubt(self, reason: str) -> None:
        """Note that a part could not be checked."""
        self._doubt = self._doubt or reason

    def check(self) -> ScenarioCheck:
        """It passes only if something was checked, and nothing is wrong or in doubt."""
        if self._violations:
            observed = f"{counted(self._violations, 'violation')}, first: {self._proofs[0].splitlines()[0]}"
            return ScenarioCheck(self._name, False, self._expected, observed, tuple(self._proofs))
        observed = self._doubt or f"{counted(self._checked, self._noun)} checked"
        return ScenarioCheck(self._name, None if self._doubt or not self._checked else True, self._expected, observed)
