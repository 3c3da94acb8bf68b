"""Compares a trial with two control runs, to answer the questions of the rules in `kinds/`. Pure.

A trial reruns a test with one injected fault. The controls are undisturbed runs of that test, one before the trial and
one after it. "The call" is the test's call into the application during which the fault occurred. A function's result
is recorded as texts by path, such as {"result.count": "3"}, without its empty and false parts.
"""

from __future__ import annotations

import re
from functools import cached_property
from itertools import takewhile

from trizone.testing.check.comparison import Mask, differs, stored
from trizone.testing.check.model import (
    REMAINDERS,
    Ending,
    Exchange,
    RecordedRun,
    SiteVerdict,
    Trial,
    position_of,
    rest_of_call,
)

ARGUMENTS = "arguments"
"""Begins the paths of what a function's arguments hold when it ends, which count as a part of its result."""
BARE_BOOLEAN = "?"
"""The path of a result that is just True."""
_NUMBERS = re.compile(r"(?:(?:Decimal\()?'?-?[0-9.]+'?\)?\n?)+")
_TOTAL = re.compile("count|total|sum|size|length", re.IGNORECASE)
_STATUS = re.compile("status|code", re.IGNORECASE)


class Case:
    """A trial's `run` with its two `controls`.

    An exchange is a recorded request with its reply. `hits` are the exchanges that the fault has changed, and `hit` is
    the first of them. There must be one.
    """

    def __init__(self, trial: Trial, run: RecordedRun, before: RecordedRun, after: RecordedRun) -> None:
        self.trial = trial
        self.run = run
        self.controls = (before, after)
        self.hits = [each for each in run.exchanges if each.fault]
        self.hit = self.hits[0]
        self.has_failed = run.outcome not in ("passed", "skipped", before.outcome)
        self.fails_anyway = before.outcome != "passed"

    @cached_property
    def has_changed(self) -> bool:
        """Whether the test's outcome or the stored data has changed. If it fails anyway, the call's result counts."""
        return self.has_failed or self.has_other_data or (self.fails_anyway and self.has_other_result)

    @cached_property
    def has_other_data(self) -> bool:
        """Whether the application has left other items than in the undisturbed runs."""
        return differs(stored(self.run), *map(stored, self.controls))

    @cached_property
    def mask(self) -> Mask:
        """The mask that hides what varies in any item that the test and the application write."""
        before, after = self.controls
        items_before = (item for exchange in before.exchanges for item in exchange.after.values())
        items_after = (item for exchange in after.exchanges for item in exchange.after.values())
        return Mask(items_before, items_after)

    @cached_property
    def twins(self) -> list[tuple[RecordedRun, Exchange]]:
        """The request that corresponds to `hit` in each undisturbed run. Empty unless both have one."""
        twins = []
        for run in self.controls:
            twin = self.trial.target_in(run)
            if twin is None:
                return []
            twins.append((run, twin))
        return twins

    def later(self, exchange: Exchange) -> list[Exchange]:
        """Return all exchanges after this one."""
        return self.run.exchanges[position_of(self.run, exchange) + 1 :]

    def endings(self, depth: int = 0) -> list[Ending]:
        """Return how a function on the stack of `hit` has ended: in the trial, and then in each control.

        The list is empty unless all three are known. At depth 0 the function is the one that the test has called.
        """
        requests = [(self.run, self.hit), *self.twins]
        stacks = [run.endings.get(exchange.origin.request, [])[depth:] for run, exchange in requests]
        known = [stack[0] for stack in stacks if stack and stack[0] is not None]
        return known if len(known) == 3 else []

    @cached_property
    def has_raised(self) -> bool:
        """Whether the call into the application has ended with an error that it raised on purpose.

        A run's outcome is "crash" for an accidental exception such as KeyError, and "error" for a deliberate one.
        """
        if endings := self.endings():
            disturbed, before, _ = endings
            return disturbed.has_raised and not before.has_raised and self.run.outcome != "crash"
        return self.run.outcome == "error"

    @cached_property
    def has_crashed(self) -> bool:
        """Whether the call into the application has ended with an accidental exception, or an invalid request."""
        endings = self.endings()
        if not endings or not endings[0].has_raised or endings[1].has_raised:
            return False
        return self.run.outcome == "crash" or self.run.cause == "invalid-request"

    @property
    def may_lack_a_stub(self) -> bool:
        """Whether the failure looks like that of a mock that is used up, or of a stand-in for a Lambda's context."""
        return self.run.cause == "missing-stub"

    @cached_property
    def has_other_result(self) -> bool:
        """Whether the call into the application is known to have ended differently."""
        if not (endings := self.endings()):
            return False
        disturbed, before, after = endings
        return disturbed.has_raised != before.has_raised or differs([disturbed.result], [before.result], [after.result])

    def has_only_other_numbers(self) -> bool:
        """Return whether the call's result differs just in numbers that are not a status, such as a balance."""
        endings = self.endings()
        if not endings or endings[0].has_raised:
            return False
        disturbed, before, after = (each.result for each in endings)
        if disturbed.keys() != before.keys():
            return False
        stable = [path for path in disturbed if before[path] == after.get(path)]
        changed = [path for path in stable if disturbed[path] != before[path]]
        return all(_NUMBERS.fullmatch(disturbed[path]) and not _STATUS.search(path) for path in changed)

    def new_paths(self, depth: int = 0) -> set[str]:
        """Return the parts of a function's result that are empty in the undisturbed runs, such as a page token."""
        if not (endings := self.endings(depth)):
            return set()
        disturbed, before, after = (each.result.keys() for each in endings)
        return disturbed - before - after - {BARE_BOOLEAN} if before == after else set()

    @cached_property
    def wrappers(self) -> int:
        """How many functions, from that of `hit` outwards, have left the fault to their caller, and so are correct."""
        depths = reversed(range(len(self.run.endings.get(self.hit.origin.request, ()))))
        return sum(1 for _ in takewhile(self._passes_on, depths))

    def _passes_on(self, depth: int) -> bool:
        """Return whether a function has raised the conflict, or has returned the rest of the page or batch."""
        if not (endings := self.endings(depth)):
            return False
        if self.trial.kind not in ("short-page", "unprocessed"):
            return self.trial.kind == "conflict" and endings[0].has_raised
        returned = {path for path in endings[0].result if not path.startswith(ARGUMENTS)}
        if any(part in REMAINDERS for path in returned for part in path.split(".")):
            return True
        return bool(self.run.looked.get(self.hit.origin.request) and returned & self.new_paths(depth))

    def has_longer_result(self) -> bool:
        """Return whether some text in the call's result has grown, as by a link to the next page."""
        if not (endings := self.endings()):
            return False
        disturbed, before, _ = (each.result for each in endings)
        return any(len(text) > len(before.get(path, "")) for path, text in disturbed.items())

    def has_more_results(self) -> bool:
        """Return whether the call has returned all that it usually does, and more members or a higher total."""
        if not self.has_other_result or self.has_raised:
            return False
        disturbed, before, after = (each.result for each in self.endings())
        if not before or before.keys() - disturbed.keys():
            return False
        if any(_STATUS.search(path) and "*" not in path and disturbed[path] != before[path] for path in before):
            return False
        if self.has_only_other_numbers():
            changed = [path for path in before if before[path] == after.get(path) != disturbed[path]]
            if any(path == "result" or _TOTAL.search(path) for path in changed):
                return True
        return sum(map(_members, disturbed.values())) > sum(map(_members, before.values()))

    def has_fewer_results(self) -> bool:
        """Return whether the call has returned fewer values than usual, without an error or a flag that says so."""
        if not self.has_other_result or self.endings()[0].is_error or self.has_lost_a_flag():
            return False
        disturbed, before, after = (sum(map(_members, each.result.values())) for each in self.endings())
        return disturbed < before == after

    def has_lost_a_flag(self) -> bool:
        """Return whether a part of the call's result, such as "complete", is true only in the undisturbed runs."""
        if not (endings := self.endings()):
            return False
        disturbed, before, after = (each.result for each in endings)
        lost_paths = [path for path in before.keys() - disturbed if "*" not in path]  # "*" stands for a list's members
        return any(before[path] == after.get(path) == "True" for path in lost_paths)

    def verdict(self, title: str, dynamodb: str, code: str, *, may_confirm: bool = True) -> SiteVerdict:
        """Return a verdict, which is confirmed if the outcome or the data has changed and `may_confirm` is set.

        `dynamodb` and `code` complete the report's sentences "DynamoDB ..." and "The code ...".
        """
        if self.hit.origin.is_unknown and not self.hit.writes:
            may_confirm = False  # it may be the test's own read
        if self.run.outcome == "stopped":
            effect = f"did not end, and was stopped after {self.run.seconds:.0f} s."
        elif self.has_failed:
            effect = f"failed: {self.run.failure}"
        elif self.fails_anyway:
            difference = "changed the call's result or the data" if self.has_changed else "changed nothing"
            effect = f"fails without the fault too. The fault {difference}."
        else:
            effect = "passed, but left other data than without the fault." if self.has_changed else "still passed."
        return SiteVerdict(may_confirm and self.has_changed, title, dynamodb, code, effect)


def _members(text: str) -> int:
    """Count the values at one path of a result. The members of a list are lines."""
    return text.count("\n") + 1


def rest_after(run: RecordedRun, exchange: Exchange) -> list[Exchange]:
    """Return the later exchanges of the same call into the application."""
    return rest_of_call(run.exchanges, position_of(run, exchange))
