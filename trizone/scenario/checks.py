"""Defines the result of one check in a scenario's report, and collects the evidence for it during the run."""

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
        """The outcome as a word: "passed", "failed" or "undecided"."""
        return {True: "passed", False: "failed", None: "undecided"}[self.passed]


class CheckEvidence:
    """A thread-safe collector of the evidence for one check. `noun` names what it counts, such as "read"."""

    def __init__(self, name: str, expected: str, noun: str) -> None:
        self._name = name
        self._expected = expected
        self._noun = noun
        self._checked = self._violations = 0
        self._proofs: list[str] = []
        self._doubt = ""
        self._lock = threading.Lock()

    def count(self, number: int = 1) -> None:
        """Add to the number of things checked."""
        with self._lock:
            self._checked += number

    def violate(self, summary: str, *operations: object) -> None:
        """Note a violation. Only the first ones keep their operations."""
        with self._lock:
            self._violations += 1
            if len(self._proofs) < PROOFS_MAX:
                self._proofs.append("\n".join([summary, *map(str, operations)]))

    def doubt(self, reason: str) -> None:
        """Record why a part could not be checked. Only the first reason is kept."""
        self._doubt = self._doubt or reason

    def check(self) -> ScenarioCheck:
        """Return the result: failed after a violation, undecided after a doubt or with nothing checked, else passed."""
        if self._violations:
            observed = f"{counted(self._violations, 'violation')}, first: {self._proofs[0].splitlines()[0]}"
            return ScenarioCheck(self._name, False, self._expected, observed, tuple(self._proofs))
        observed = self._doubt or f"{counted(self._checked, self._noun)} checked"
        passed = None if self._doubt or not self._checked else True
        return ScenarioCheck(self._name, passed, self._expected, observed)
