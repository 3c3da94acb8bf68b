"""Proposes the trials of a check, from a test's run without faults. Pure.

A trial reruns the test with one fault at one call site. Each request allows certain faults: a batch can be left partly
unprocessed, a page can end early, and so on. `search.py` chooses among the proposals.

An `Exchange` is a recorded request with its reply. The rules below depend on these of its fields:

- `site` is the application's line that made the request, and None if the test itself made it.
- `origin.call` identifies one call from the test into the application ("" if unknown), and `origin.entry` names the
  called function. `origin.trigger` is set inside a stream's handler.
- `group` is "batch", "transaction", "page", or "" for a single item. A page's `keys` has the prefix of its items' keys.
- `start` and `next` are digests of a page's start key and continuation key, and "" on the first and the last page.
- `lag` names the fault that can make the read stale. It is "" for writes and consistent reads.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import Final, NamedTuple

from trizone.testing.check.model import CallSite, Exchange, Kind, RecordedRun, Trial, rest_of_call

LARGE_LIMIT: Final = 1_000
"""With a lower Limit and no filter, a page of ordinary items cannot reach 1 MB. The caller wants just that many."""
LOOK_BACK: Final = 50
"""How many requests before a read are searched for the write that it could miss."""
OCCURRENCES_MAX: Final = 200
"""The most requests of one site in one test that are considered."""


class Candidate(NamedTuple):
    """A trial, which is more promising the higher its `score`, or the `reason` why this request allows none."""

    kind: Kind
    site: CallSite
    trial: Trial | None = None
    score: int = 0
    reason: str = ""
    usage: str = ""
    """The function that the test has called, and the request's expression."""


class _FaultOffer(NamedTuple):
    """A `fault` that could be injected into a request, with its `score`. Without a fault, `reason` says why."""

    kind: Kind
    fault: str = ""
    score: int = 0
    reason: str = ""


def candidates(test: str, run: RecordedRun, deciding: set[tuple[CallSite, str]]) -> Iterator[Candidate]:
    """Yield the candidates for each request of the application, in the order of the requests.

    `deciding` gathers, over all tests, the reads after which a function has written, each with that function.
    """
    requests_by_site = Counter[CallSite]()
    write_numbers: dict[int, int] = {}  # by position in the run: a write's number among the application's writes
    for position, each in enumerate(run.exchanges):
        if (site := each.site) is None:
            continue
        occurrence = requests_by_site[site]
        requests_by_site[site] += 1
        if each.writes:
            write_numbers[position] = len(write_numbers)
        if occurrence >= OCCURRENCES_MAX:
            continue
        rest = rest_of_call(run.exchanges, position) if not each.writes else []
        if any(later.writes for later in rest):
            deciding.add((site, each.origin.entry))
        offers = [*_offers(each, rest)]
        is_deciding = (site, each.origin.entry) in deciding
        may_be_stale = each.lag and not (each.start or each.error)
        hidden = _hidden_write(run.exchanges, position) if may_be_stale else None
        # A stale read matters if it decides a later write, or if it could miss a write of its own call.
        if hidden is not None:
            if is_deciding or run.exchanges[hidden].origin.call == each.origin.call:
                # A later read misses an update, where the first would only miss the item's creation.
                offers.append(_FaultOffer("stale-read", each.lag, score=2 * is_deciding + min(occurrence, 1)))
        elif each.lag and is_deciding:
            offers.append(_FaultOffer("stale-read", reason="no test reads here just after the application's own write"))
        for kind, fault, score, reason in offers:
            if fault and run.outcome == "passed":
                write = write_numbers[hidden] if kind == "stale-read" and hidden is not None else 0
                trial = Trial(test, kind, site, fault, occurrence, hidden_write=write)
                yield Candidate(kind, site, trial, score, usage=f"{each.origin.entry} {each.expression}")
            else:
                yield Candidate(kind, site, reason=reason or "no passing test reaches it")


def _offers(each: Exchange, rest: list[Exchange]) -> Iterator[_FaultOffer]:
    """Yield the faults for a request, except stale reads. `rest` has the later requests of the same call."""
    if each.error:
        if each.writes and not each.is_idempotent:
            yield _FaultOffer("lost-reply", reason="the write succeeds in no test")
        return
    if each.group == "batch":
        size = len(each.keys)
        fault = "unprocessed" if size > 1 else ""
        yield _FaultOffer("unprocessed", fault, score=min(size, 4), reason="no test sends a batch of two or more")
    if each.group == "page" and not each.start:
        yield from _page_offers(each, rest)
    if each.writes and not each.is_idempotent:
        yield _FaultOffer("lost-reply", fault="lost-reply")
    if each.writes and each.group == "transaction":
        yield _FaultOffer("conflict", fault="conflict")
    if each.writes and each.origin.trigger:
        yield _FaultOffer("duplicate-batch", fault="duplicate-batch")


def _page_offers(each: Exchange, rest: list[Exchange]) -> Iterator[_FaultOffer]:
    """Yield the faults that could end the first page of a Query, Scan or SELECT early."""
    is_followed = bool(each.next) and any(later.start == each.next for later in rest)
    if 0 < each.limit < LARGE_LIMIT and not (each.is_filtered or is_followed):
        return
    score = min(each.rows, 3)
    may_have_more = each.rows > 1 or each.limit or each.operation == "Scan"
    if each.is_filtered and each.rows and may_have_more and each.operation != "ExecuteStatement":
        yield _FaultOffer("short-page", "empty-page", score)
    fault = "short-page" if each.rows > 1 else ""
    yield _FaultOffer("short-page", fault, score, reason="no test reads two or more items")


def _hidden_write(exchanges: list[Exchange], position: int) -> int | None:
    """Return the position of the last write that this read could miss, if the application has made it.

    The search goes backwards. It stops at the test's own write of these items, because a lag hides all later writes
    too. For an index it also stops at another read of an index, which could not be exempted from the lag.
    A read of several items misses all writes of that call, since the last may be one that it does not return.
    """
    read = exchanges[position]
    found: int | None = None
    for earlier in reversed(range(max(0, position - LOOK_BACK), position)):
        each = exchanges[earlier]
        if found is not None:
            is_same_call = each.origin.call != "" and each.origin.call == exchanges[found].origin.call
            if not (read.group and is_same_call):
                break
        if each.writes and not each.error and any(key.startswith(tuple(read.keys)) for key in each.keys):
            if each.site is None:
                break
            found = earlier
        if each.lag == read.lag == "stale-index":
            break
    return found
