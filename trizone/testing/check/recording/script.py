"""Decides which requests of a trial get which fault. Pure.

A trial reruns a test with a fault in one request of one call site, the target. The requests that continue or repeat
the target may get a fault too. `monitor.py` carries out these decisions.

An `Exchange` is a request with its reply. Its `fault` names the fault that has changed the reply, and `left` has a
batch's unprocessed keys. `start` and `next` stand for a page's start key and continuation key, and are "" without one.
A trial's `occurrence` is the target's number among the requests of its site. For a stale read, `hidden_write` is the
number of the application's first write that the read must miss.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from trizone.cluster.faults.model import Fault
from trizone.testing.check.model import PAGE_REPEATS_MAX, Exchange, Trial

LAG_S: Final = 3_600.0
"""Longer than a test, so that reads stay stale until the monitor ends the fault."""


class Step(NamedTuple):
    """What to do for one request: set a `fault` for it alone, or begin a `lasting` one, or serve it stale."""

    fault: Fault | None = None
    lasting: Fault | None = None
    is_stale: bool = False


class Script:
    """The state of one trial. Call `step` before each request of its test, and `answered` after it.

    A batch is processed one item at a time, for `Trial.repeats` requests. Two successive pages are cut, one short and
    one empty, whichever site asks for the second. That exposes code which retries once, or stops at an empty page.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self._occurrences = 0  # requests from the trial's site
        self._writes = 0  # writes of the application
        self._hits = 0  # replies that the fault has changed
        self._first: Exchange | None = None  # the first exchange that the fault has changed
        self._left: set[str] = set()  # the keys that the latest disturbed batch has left unprocessed
        self._second_page = ""  # the start key of the page after a disturbed first page

    def step(self, exchange: Exchange) -> Step:
        """Return what to do for the request."""
        trial = self._trial
        is_application = exchange.site is not None
        is_target = exchange.site == trial.site and self._occurrences == trial.occurrence
        begins_lag = is_application and exchange.writes and self._writes == trial.hidden_write
        if exchange.site == trial.site:
            self._occurrences += 1
        if is_application and exchange.writes:
            self._writes += 1
        if trial.kind == "duplicate-batch":
            # This fault repeats a stream's batches and changes no reply, so the target is marked here.
            exchange.fault = trial.fault if is_target else ""
            return Step(lasting=Fault(trial.fault))
        if trial.kind == "stale-read":
            return Step(lasting=Fault(trial.fault, lag=LAG_S) if begins_lag else None, is_stale=is_target)
        if not is_application:
            return Step()
        kind = trial.fault if is_target else self._continued(exchange)
        unprocessed_items = len(exchange.keys) - 1 if kind == "unprocessed" else None
        if not kind or unprocessed_items == 0:
            return Step()
        return Step(Fault(kind, operation=exchange.operation, items=unprocessed_items, next=1))

    def answered(self, exchange: Exchange) -> None:
        """Note what the request has left to do."""
        if exchange.fault:
            self._hits += 1
            self._first = self._first or exchange
            self._left = set(exchange.left)
            self._second_page = "" if exchange.start else exchange.next

    def _continued(self, exchange: Exchange) -> str:
        """Return the fault for a request that continues or repeats a disturbed one, and "" for any other."""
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
        # Cut the first page again if the same call asks for it again, as a loop does that omits the start key.
        is_repeat = (exchange.site, exchange.digest) == (trial.site, self._first.digest)
        is_repeat &= exchange.origin.call == self._first.origin.call
        return trial.fault if is_repeat and self._hits < PAGE_REPEATS_MAX else ""
