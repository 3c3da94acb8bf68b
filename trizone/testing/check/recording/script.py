"""Decides which requests of a trial get which fault. Pure.

A trial reruns a test with a fault in one request of one call site, the target. The requests that continue or repeat
the target may get a fault too. `monitor.py` carries out these decisions.

An `Exchange` is a request with its reply. Its `fault` names the fault that has changed the reply, and `left` has a
batch's unprocessed keys. `start` and `next` stand for a page's start key and continuation key, and are "" without one.
A trial's `occurrence` is the target's number among the matching requests. For a stale read, `hidden_write` is the
number of the application's first write that the read must miss.
"""

from typing import Final, NamedTuple

from trizone.cluster.faults.model import Fault
from trizone.testing.check.model import ONLY_ITEM, PAGE_REPEATS_MAX, STUCK_BATCH, Exchange, RivalWrite, Trial

LAG_S: Final = 3_600.0
"""Longer than a test, so that reads stay stale until the monitor ends the fault."""
STUCK_S: Final = 5.0
"""How long a batch stays stuck at most, so that a long backoff does not stop the test."""


class Step(NamedTuple):
    """What to do for one request: set a `fault` for it alone, or begin a `lasting` one, or serve it stale."""

    fault: Fault | None = None
    lasting: Fault | None = None
    is_stale: bool = False
    own_reply: str = ""
    """`ONLY_ITEM` or `STUCK_BATCH`, if the monitor must make up the reply itself."""
    rival: RivalWrite | None = None
    """A write to make before the request."""


class Script:
    """The state of one trial. Call `step` before each request of its test, and `answered` after it.

    A batch is processed one item at a time, for `Trial.repeats` requests. Two successive pages are cut, one short and
    one empty, whichever site asks for the second. That exposes code which retries once, or stops at an empty page.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self._occurrences = 0  # requests that match the trial
        self._tries = 0  # requests that were taken for the target
        self._begun_at = 0.0  # the time of the latest of these
        self._writes = 0  # writes of the application
        self._hits = 0  # replies that the fault has changed
        self._first: Exchange | None = None  # the first exchange that the fault has changed
        self._left: set[str] = set()  # the keys that the latest disturbed batch has left unprocessed
        self._second_page = ""  # the start key of the page after a disturbed first page

    def step(self, exchange: Exchange, now: float) -> Step:
        """Return what to do for the request, which has arrived at the time `now`."""
        trial = self._trial
        is_application = exchange.site is not None
        is_target = self._is_target(exchange)
        begins_lag = is_application and exchange.writes and self._writes == trial.hidden_write
        if is_target:
            self._tries += 1
            self._begun_at = now
        if trial.matches(exchange):
            self._occurrences += 1
        if is_application and exchange.writes:
            self._writes += 1
        if trial.kind == "race":
            # The tested process makes a second call itself, so the target is only marked here.
            exchange.fault = trial.fault if is_target else ""
            return Step(rival=trial.rival if is_target else None)
        if trial.kind == "duplicate-batch":
            # This fault repeats a stream's batches and changes no reply, so the target is marked here.
            exchange.fault = trial.fault if is_target else ""
            return Step(lasting=Fault(trial.fault))
        if trial.kind == "stale-read":
            return Step(lasting=Fault(trial.fault, lag=LAG_S) if begins_lag else None, is_stale=is_target)
        if not is_application:
            return Step()
        kind = trial.fault if is_target else self._continued(exchange)
        if not kind or (kind == STUCK_BATCH and now - self._begun_at > STUCK_S):
            return Step()
        return _step_for(kind, exchange)

    def _is_target(self, exchange: Exchange) -> bool:
        trial = self._trial
        if self._hits or self._tries >= trial.tries or not trial.matches(exchange):
            return False
        return exchange.digest == trial.digest if trial.digest else self._occurrences >= trial.occurrence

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
        if trial.kind != "short-page" or trial.fault == ONLY_ITEM or self._first is None:
            return ""
        if exchange.start and exchange.start == self._second_page:
            is_short = trial.fault == "empty-page" or exchange.operation == "ExecuteStatement"
            return "short-page" if is_short else "empty-page"
        # Cut the first page again if the same call asks for it again, as a loop does that omits the start key.
        is_repeat = (exchange.site, exchange.digest) == (trial.site, self._first.digest)
        is_repeat &= exchange.origin.call == self._first.origin.call
        return trial.fault if is_repeat and self._hits < PAGE_REPEATS_MAX else ""


def _step_for(fault: str, exchange: Exchange) -> Step:
    """Return the step that gives a fault to this request alone."""
    if fault == ONLY_ITEM:
        return Step(own_reply=fault)
    if fault not in ("unprocessed", STUCK_BATCH):
        return Step(Fault(fault, operation=exchange.operation, next=1))
    if len(exchange.keys) > 1:
        return Step(Fault("unprocessed", operation=exchange.operation, items=len(exchange.keys) - 1, next=1))
    return Step(own_reply=fault) if fault == STUCK_BATCH and exchange.operation != "BatchExecuteStatement" else Step()
