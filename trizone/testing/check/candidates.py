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

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple, TypeAlias

from trizone.testing.check.model import (
    CALLERS_MAX,
    ONLY_ITEM,
    PATHS_MAX,
    STUCK_BATCH,
    CallSite,
    Exchange,
    Kind,
    RecordedRun,
    SourceLine,
    Trial,
    joint_depth,
    rest_of_call,
)

LARGE_LIMIT: Final = 1_000
"""With a lower Limit and no filter, a page of ordinary items cannot reach 1 MB. The caller wants just that many."""
LOOK_BACK: Final = 50
"""How many requests before a read are searched for the write that it could miss."""
OCCURRENCES_MAX: Final = 200
"""The most requests of one site in one test that are considered."""
_UNIQUE_INDEX: Final = re.compile(r"index \S*(?:email|slug|token|hash|phone|username)", re.IGNORECASE)
NO_WRITE_BEFORE: Final = "no test reads here just after the application's own write"

DecidingReads: TypeAlias = dict[tuple[CallSite, str], Exchange]
"""A write that has followed a read in some test, by the read's site and the function that the test has called."""


class Candidate(NamedTuple):
    """A trial, which is more promising the higher its `score`, or the `reason` why the `exchange` allows none."""

    kind: Kind
    exchange: Exchange
    trial: Trial | None = None
    score: int = 0
    reason: str = ""
    depth: int = 0
    """The position in the request's stack of the line to blame, as far as that is known before a trial."""
    depth_max: int = CALLERS_MAX
    """How far outwards the blame may move, if inner functions turn out to be wrappers."""


class _FaultOffer(NamedTuple):
    """A `fault` that could be injected into a request, with its `score`. Without a fault, `reason` says why."""

    kind: Kind
    fault: str = ""
    score: int = 0
    reason: str = ""


def candidates(test: str, run: RecordedRun, deciding: DecidingReads) -> Iterator[Candidate]:
    """Yield the candidates for each request of the application, in the order of the requests. Add to `deciding`."""
    requests = Counter[tuple[CallSite, tuple[SourceLine, ...]]]()
    write_numbers: dict[int, int] = {}  # by position in the run: a write's number among the application's writes
    for position, each in enumerate(run.exchanges):
        if (site := each.site) is None:
            continue
        callers = each.origin.callers
        occurrence = requests[site, callers]
        requests[site, callers] += 1
        if each.writes:
            write_numbers[position] = len(write_numbers)
        if occurrence >= OCCURRENCES_MAX:
            continue
        rest = rest_of_call(run.exchanges, position) if not each.writes else []
        for kind, fault, score, reason in _offers(each, rest):
            trial = Trial(test, kind, site, fault, occurrence, callers=callers) if fault else None
            depth_max = each.origin.forwarders if kind == "conflict" else CALLERS_MAX
            yield Candidate(kind, each, trial, score, reason, _known_wrappers(kind, each), depth_max)
        if not each.lag:
            continue
        # A stale read matters if it decides a later write, or if it could miss a write of its own call.
        if write := next((later for later in rest if later.writes), None):
            deciding[site, each.origin.entry] = write
        decided = deciding.get((site, each.origin.entry))
        hidden = None if each.start or each.error else _hidden_write(run.exchanges, position)
        if hidden is not None and (decided or run.exchanges[hidden].origin.call == each.origin.call):
            trial = Trial(test, "stale-read", site, each.lag, occurrence, write_numbers[hidden], callers=callers)
            # A later read misses an update, where the first would only miss the item's creation.
            score = 2 * bool(decided) + min(occurrence, 1)
            yield _stale_read(each, decided or run.exchanges[hidden])._replace(trial=trial, score=score)
        elif decided:
            yield _stale_read(each, decided)._replace(reason=NO_WRITE_BEFORE)


def _stale_read(read: Exchange, write: Exchange) -> Candidate:
    """Return a candidate without a trial. Its blame goes no further than the function that both reads and writes."""
    joint = max(joint_depth(read, write), min(read.origin.consumers, len(read.origin.callers)))
    return Candidate("stale-read", read, depth=min(read.origin.forwarders, joint), depth_max=joint)


def _known_wrappers(kind: Kind, exchange: Exchange) -> int:
    """Return how many functions of the request's stack cannot have a bug of this kind."""
    origin = exchange.origin
    if kind in ("short-page", "unprocessed"):
        wrappers = origin.returners
    elif kind == "conflict":
        wrappers = min(origin.returners, origin.forwarders)
    else:
        wrappers = origin.forwarders
    return wrappers if wrappers <= len(origin.callers) else 0  # otherwise only the test would be left to blame


def aimed_by_content(trial: Trial, first: Exchange, undisturbed: RecordedRun) -> Trial:
    """Return the trial so that it finds its page or batch among parallel ones, whose order varies.

    `first` is that request in the test's first run. If its content varies too, the trial tries all of its call.
    """
    matching = [each for each in undisturbed.exchanges if trial.matches(each)]
    if trial.kind not in ("short-page", "unprocessed") or len(matching) < 2:
        return trial
    if sum(each.digest == first.digest for each in matching) == 1:
        return replace(trial, digest=first.digest)
    if not first.origin.is_parallel or trial.occurrence >= len(matching):
        return trial
    calls = [each.origin.call for each in matching]
    call = calls[trial.occurrence]
    return replace(trial, occurrence=calls.index(call), tries=calls.count(call))


def _offers(each: Exchange, rest: list[Exchange]) -> Iterator[_FaultOffer]:
    """Yield the faults for a request, except stale reads. `rest` has the later requests of the same call."""
    if each.error:
        if each.writes and not each.is_idempotent:
            yield _FaultOffer("lost-reply", reason="the write succeeds in no test")
        return
    if each.group == "batch":
        size = len(each.keys)
        if size > 1:
            yield _FaultOffer("unprocessed", "unprocessed", score=min(size, 4))
        elif each.origin.file and each.operation != "BatchExecuteStatement":
            yield _FaultOffer("unprocessed", STUCK_BATCH)
        else:
            yield _FaultOffer("unprocessed", reason="no test sends a batch of two or more")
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
    if each.rows > 1:
        yield _FaultOffer("short-page", "short-page", score)
    elif each.rows and each.origin.file and not _seeks_one_item(each) and each.operation != "ExecuteStatement":
        yield _FaultOffer("short-page", ONLY_ITEM)
    else:
        yield _FaultOffer("short-page", reason="no test reads two or more items")


def _seeks_one_item(page: Exchange) -> bool:
    """Return whether a request names a whole key, or a key of an index whose name suggests unique values."""
    return page.has_whole_key or (page.operation == "Query" and bool(_UNIQUE_INDEX.match(page.expression)))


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
    if found is None or not any(_may_change_answer(each, read) for each in exchanges[found:position]):
        return None
    return found


def _may_change_answer(earlier: Exchange, read: Exchange) -> bool:
    """Return whether a request has written an item that had or has the key values which the read seeks, or may have."""
    if not earlier.writes or earlier.error:
        return False
    if len(earlier.effects) < len(earlier.keys):
        return True
    items = (item for effect in earlier.effects for item in (effect.before, effect.after))
    return any(len(item) >= PATHS_MAX or read.sought.items() <= item.items() for item in items)
