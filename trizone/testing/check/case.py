"""A trial's run beside two undisturbed ones, and the questions that the rules in `verdicts.py` ask of them. Pure."""

from __future__ import annotations

import re
from functools import cached_property

from trizone.testing.check.comparison import Mask, differs, stored
from trizone.testing.check.model import Ending, Exchange, RecordedRun, SiteVerdict, Trial, at_site, rest_of_call

ARGUMENTS = "arguments"
"""Begins the paths of what a function's arguments hold when it ends, which count as a part of its result."""
BARE_BOOLEAN = "?"
"""The path of a result that is just True."""
_NUMBERS = re.compile(r"(?:(?:Decimal\()?'?-?[0-9.]+'?\)?\n?)+")
_STATUS = re.compile("status|code", re.IGNORECASE)


class Case:
    """`hit` is the first exchange that the trial's fault has changed. There must be one."""

    def __init__(self, trial: Trial, run: RecordedRun, before: RecordedRun, after: RecordedRun) -> None:
        self.trial, self.run, self.controls = trial, run, (before, after)
        self.hits = [each for each in run.exchanges if each.fault]
        self.hit = self.hits[0]
        self.has_failed = run.outcome not in ("passed", "skipped")

    @cached_property
    def has_changed(self) -> bool:
        """Whether the test's outcome or the stored data has changed."""
        return self.has_failed or differs(stored(self.run), *map(stored, self.controls))

    @cached_property
    def mask(self) -> Mask:
        """Hides what varies in any item that the test and the application write."""
        return Mask(*((item for each in run.exchanges for item in each.after.values()) for run in self.controls))

    @cached_property
    def twins(self) -> list[tuple[RecordedRun, Exchange]]:
        """The request that corresponds to `hit` in each undisturbed run. Empty unless both have one."""
        found = [(run, at_site(run, self.trial.site)[self.trial.occurrence :]) for run in self.controls]
        return [(run, each[0]) for run, each in found] if all(each for _, each in found) else []

    def later(self, exchange: Exchange) -> list[Exchange]:
        """Return all exchanges after this one."""
        return self.run.exchanges[position_of(self.run, exchange) + 1 :]

    def endings(self, depth: int = 0) -> list[Ending]:
        """Return how a function on the way to `hit` has ended in all three runs. Empty unless all are known.

        At depth 0 it is the one that the test has called.
        """
        stacks = [run.endings.get(each.origin.request, [])[depth:] for run, each in ((self.run, self.hit), *self.twins)]
        known = [stack[0] for stack in stacks if stack and stack[0] is not None]
        return known if len(known) == 3 else []

    @cached_property
    def has_raised(self) -> bool:
        """Whether the call into the application has ended with an error that it raised on purpose."""
        if endings := self.endings():
            return endings[0].has_raised and not endings[1].has_raised and self.run.outcome != "crash"
        return self.run.outcome == "error"

    @cached_property
    def has_other_result(self) -> bool:
        """Whether the call into the application is known to have ended differently."""
        if not (endings := self.endings()):
            return False
        return endings[0].has_raised != endings[1].has_raised or differs(*([each.result] for each in endings))

    def has_only_other_numbers(self) -> bool:
        """Return whether the call's result differs just in numbers that are not a status, such as a balance."""
        if (
            not (endings := self.endings())
            or endings[0].has_raised
            or endings[0].result.keys() != endings[1].result.keys()
        ):
            return False
        disturbed, before, after = (each.result for each in endings)
        changed = [path for path, text in disturbed.items() if text != before[path] == after.get(path)]
        return all(_NUMBERS.fullmatch(disturbed[path]) and not _STATUS.search(path) for path in changed)

    def new_paths(self, depth: int = 0) -> set[str]:
        """Return the parts of a function's result that are empty in the undisturbed runs, such as a page token."""
        if not (endings := self.endings(depth)):
            return set()
        disturbed, before, after = (each.result.keys() for each in endings)
        return disturbed - before - after - {BARE_BOOLEAN} if before == after else set()

    def has_lost_a_flag(self) -> bool:
        """Return whether a part of the call's result, such as "complete", is true only in the undisturbed runs."""
        if not (endings := self.endings()):
            return False
        disturbed, before, after = (each.result for each in endings)
        return any(before[path] == after.get(path) == "True" for path in before.keys() - disturbed if "*" not in path)

    def verdict(self, title: str, dynamodb: str, code: str, *, may_confirm: bool = True) -> SiteVerdict:
        """Return a verdict, which is confirmed if something has changed and the rule allows that."""
        if self.run.outcome == "stopped":
            effect = f"did not end, and was stopped after {self.run.seconds:.0f} s."
        elif self.has_failed:
            effect = f"failed: {self.run.failure}"
        else:
            effect = "passed, but left other data than without the fault." if self.has_changed else "still passed."
        return SiteVerdict(may_confirm and self.has_changed, title, dynamodb, code, effect)


def position_of(run: RecordedRun, exchange: Exchange) -> int:
    """Return the position of this very exchange, and not of an equal one."""
    return next(position for position, each in enumerate(run.exchanges) if each is exchange)


def rest_after(run: RecordedRun, exchange: Exchange) -> list[Exchange]:
    """Return the later exchanges of the same call into the application."""
    return rest_of_call(run.exchanges, position_of(run, exchange))
