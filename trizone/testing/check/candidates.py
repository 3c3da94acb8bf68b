"""Derives from an undisturbed run which behaviours could strike at which sites, and the trials for them. Pure."""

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


def candidates(test: str, run: RecordedRun, deciding: set[tuple[CallSite, str]]) -> Iterator[Candidate]:
    """Yield what each request of the application offers, in the order of the requests.

    `deciding` gathers, over all tests, the reads after which a function has written, each with that function.
    """
    seen, writes, numbers = Counter[CallSite](), 0, dict[int, int]()
    for position, each in enumerate(run.exchanges):
        if (site := each.site) is None:
            continue
        occurrence, seen[site] = seen[site], seen[site] + 1
        if each.writes:
            numbers[position], writes = writes, writes + 1
        if occurrence >= OCCURRENCES_MAX:
            continue
        rest = rest_of_call(run.exchanges, position) if not each.writes else []
        if any(later.writes for later in rest):
            deciding.add((site, each.origin.entry))
        offers = [*_offers(each, rest)]
        hidden = _hidden_write(run.exchanges, position) if each.lag and not (each.start or each.error) else None
        if hidden is not None:
            is_deciding = (site, each.origin.entry) in deciding
            if is_deciding or run.exchanges[hidden].origin.call == each.origin.call:
                # A later read misses an update, where the first would only miss the item's creation.
                offers.append(("stale-read", each.lag, 2 * is_deciding + min(occurrence, 1), ""))
        elif each.lag and (site, each.origin.entry) in deciding:
            offers.append(("stale-read", "", 0, "no test reads here just after the application's own write"))
        for kind, fault, score, reason in offers:
            if fault and run.outcome == "passed":
                write = numbers[hidden] if kind == "stale-read" and hidden is not None else 0
                yield Candidate(
                    kind,
                    site,
                    Trial(test, kind, site, fault, occurrence, write),
                    score,
                    usage=f"{each.origin.entry} {each.expression}",
                )
            else:
                yield Candidate(kind, site, reason=reason or "no passing test reaches it")


def _offers(each: Exchange, rest: list[Exchange]) -> Iterator[tuple[Kind, str, int, str]]:
    """Yield a kind with its fault and score, or with the reason why there is no fault."""
    if each.error:
        if each.writes and not each.is_idempotent:
            yield "lost-reply", "", 0, "the write succeeds in no test"
        return
    if each.group == "batch":
        size = len(each.keys)
        yield "unprocessed", "unprocessed" if size > 1 else "", min(size, 4), "no test sends a batch of two or more"
    if each.group == "page" and not each.start:
        yield from _page_offers(each, rest)
    if each.writes and not each.is_idempotent:
        yield "lost-reply", "lost-reply", 0, ""
    if each.writes and each.group == "transaction":
        yield "conflict", "conflict", 0, ""
    if each.writes and each.origin.trigger:
        yield "duplicate-batch", "duplicate-batch", 0, ""


def _page_offers(each: Exchange, rest: list[Exchange]) -> Iterator[tuple[Kind, str, int, str]]:
    is_followed = bool(each.next) and any(later.start == each.next for later in rest)
    if 0 < each.limit < LARGE_LIMIT and not (each.is_filtered or is_followed):
        return
    may_have_more = each.rows > 1 or each.limit or each.operation == "Scan"
    if each.is_filtered and each.rows and may_have_more and each.operation != "ExecuteStatement":
        yield "short-page", "empty-page", min(each.rows, 3), ""
    yield "short-page", "short-page" if each.rows > 1 else "", min(each.rows, 3), "no test reads two or more items"


def _hidden_write(exchanges: list[Exchange], position: int) -> int | None:
    """Return the position of the last write that this read could miss, if the application has made it.

    A lag hides all later writes too, and no read of an index can be spared, so neither may be the test's in between.
    A read of several items misses all writes of that call, since the last may be one that it does not return.
    """
    read, found = exchanges[position], None
    for earlier in reversed(range(max(0, position - LOOK_BACK), position)):
        each = exchanges[earlier]
        if found is not None and not (read.group and "" != each.origin.call == exchanges[found].origin.call):
            break
        if each.writes and not each.error and any(key.startswith(tuple(read.keys)) for key in each.keys):
            if each.site is None:
                break
            found = earlier
        if each.lag == read.lag == "stale-index":
            break
    return found
