"""Decides which requests of a trial get which fault. Pure."""

from __future__ import annotations

from typing import Final, NamedTuple

from trizone.cluster.faults.model import Fault
from trizone.testing.check.model import PAGE_REPEATS_MAX, Exchange, Trial

LAG_S: Final = 3_600.0


class Step(NamedTuple):
    """What to do for one request: set a `fault` for it alone, or begin a `lasting` one, or serve it stale."""

    fault: Fault | None = None
    lasting: Fault | None = None
    is_stale: bool = False


class Script:
    """Follows one test's requests. Call `step` before each, and `answered` after it.

    A batch is processed one item at a time, for `Trial.repeats` requests. A page is cut twice, once in each way, and
    wherever the second request comes from. That shows code which retries once, or stops at an empty page.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self._occurrences = self._writes = self._hits = 0
        self._first: Exchange | None = None  # the first exchange that the fault has changed
        self._left: set[str] = set()
        self._second_page = ""

    def step(self, exchange: Exchange) -> Step:
        """Return what to do for the request."""
        trial, is_application = self._trial, exchange.site is not None
        is_target = exchange.site == trial.site and self._occurrences == trial.occurrence
        is_hidden = is_application and exchange.writes and self._writes == trial.hidden_write
        self._occurrences += exchange.site == trial.site
        self._writes += is_application and exchange.writes
        if trial.kind == "duplicate-batch":
            exchange.fault = trial.fault if is_target else ""
            return Step(lasting=Fault(trial.fault))
        if trial.kind == "stale-read":
            return Step(lasting=Fault(trial.fault, lag=LAG_S) if is_hidden else None, is_stale=is_target)
        kind = trial.fault if is_target else self._continued(exchange) if is_application else ""
        items = len(exchange.keys) - 1 if kind == "unprocessed" else None
        return Step(Fault(kind, operation=exchange.operation, items=items, next=1) if kind and items != 0 else None)

    def answered(self, exchange: Exchange) -> None:
        """Note what the request has left to do."""
        if exchange.fault:
            self._hits += 1
            self._first = self._first or exchange
            self._left = set(exchange.left)
            self._second_page = "" if exchange.start else exchange.next

    def _continued(self, exchange: Exchange) -> str:
        """Return the fault for a request that takes up, or repeats, a disturbed one."""
        trial = self._trial
        if trial.kind == "unprocessed":
            is_alike = exchange.site == trial.site or self._left.issuperset(exchange.keys)
            is_resent = exchange.group == "batch" and is_alike and not self._left.isdisjoint(exchange.keys)
            return trial.fault if is_resent and self._hits < trial.repeats else ""
        if trial.kind != "short-page" or self._first is None:
            return ""
        if exchange.start and exchange.start == self._second_page:
            is_short = trial.fault == "empty-page" or exchange.operation == "ExecuteStatement"
            return "short-page" if is_short else "empty-page"
        is_repeat = (exchange.site, exchange.digest) == (trial.site, self._first.digest)
        is_repeat &= exchange.origin.call == self._first.origin.call
        return trial.fault if is_repeat and self._hits < PAGE_REPEATS_MAX else ""
