"""The kind "stale-read": an eventually consistent read lacks the application's own last write. Pure.

Say that code registers an email unless an index has it, and its test registers one twice. The trial hides the first
write from the second query. The code writes a user that it otherwise does not, so the finding is confirmed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, TypeAlias

from trizone.testing.check.case import Case, rest_after
from trizone.testing.check.comparison import written
from trizone.testing.check.finding_kind import GUARD, UNIQUE, FindingAdvice, FindingKind
from trizone.testing.check.kinds.evidence import request_text
from trizone.testing.check.model import (
    PATHS_MAX,
    CallSite,
    Exchange,
    SiteVerdict,
    Trial,
    joint_depth,
    position_of,
    rest_of_call,
)
from trizone.testing.check.targets import CallRoute, Candidate

LOOK_BACK: Final = 50
"""How many requests before a read are searched for the write that it could miss."""
NO_WRITE_BEFORE: Final = "no test reads here just after the application's own write"
_LAG: Final = "Reads are eventually consistent by default, and global indexes always are. They lag most under load."
ADVICE: Final = {
    "stale-read": FindingAdvice(
        _LAG, "Use the values that the write returns, or read the table itself with ConsistentRead."
    ),
    "deciding-read": FindingAdvice(_LAG, f"{GUARD} {UNIQUE}"),
}

DecidingReads: TypeAlias = dict[tuple[CallSite, str], Exchange]
"""A write that has followed a read in some test, by the read's site and the function that the test has called."""


def stale_candidates(
    at_read: Trial, exchanges: list[Exchange], position: int, write_numbers: Mapping[int, int], deciding: DecidingReads
) -> Iterator[Candidate]:
    """Yield the candidate for the read at `position`, if it has one, and add to `deciding`.

    `at_read` is a trial that names the read. `write_numbers` counts the application's writes, by their positions.
    """
    read = exchanges[position]
    # A stale read matters if it decides a later write, or if it could miss a write of its own call.
    if write := next((later for later in rest_of_call(exchanges, position) if later.writes), None):
        deciding[at_read.site, read.origin.entry] = write
    decided = deciding.get((at_read.site, read.origin.entry))
    hidden = None if read.start or read.error else _hidden_write(exchanges, position)
    if hidden is not None and (decided or exchanges[hidden].origin.call == read.origin.call):
        trial = replace(at_read, hidden_write=write_numbers[hidden])
        # A later read misses an update, where the first would only miss the item's creation.
        score = 2 * bool(decided) + min(trial.occurrence, 1)
        yield _candidate(read, decided or exchanges[hidden])._replace(trial=trial, score=score)
    elif decided:
        yield _candidate(read, decided)._replace(reason=NO_WRITE_BEFORE)


def _candidate(read: Exchange, write: Exchange) -> Candidate:
    """Return a candidate without a trial. Its blame goes no further than the function that both reads and writes."""
    joint = max(joint_depth(read, write), min(read.origin.consumers, len(read.origin.callers)))
    return Candidate("stale-read", read, depth=min(read.origin.forwarders, joint), depth_max=joint)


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


def _blame_callers_of_shared_reads(routes: Sequence[CallRoute]) -> None:
    """Blame the function that relies on the read, if several such functions share the read's line."""
    by_read = defaultdict[CallSite, list[CallRoute]](list)
    for route in routes:
        by_read[route.places[route.depth]].append(route)
    for sharing in by_read.values():
        if len({each.places[each.depth_max] for each in sharing}) > 1:
            for route in sharing:
                route.depth = route.depth_max


def _judge(case: Case) -> SiteVerdict | None:
    """Judge whether the code relies on an eventually consistent read to show its own last write."""
    hit = case.hit
    run = case.run
    rest = rest_after(run, hit)
    if not (case.has_changed and case.twins):
        return None
    source = "a global index" if hit.lag == "stale-index" else "a replica"
    dynamodb = f"answered {request_text(hit)} from {source} that lacked the application's own last write."
    before, after = (written(rest_after(*twin)) for twin in case.twins)
    mask = case.mask
    expected = mask.bag(before)  # a multiset of the written items, without values that vary between runs
    actual = mask.bag(written(rest))
    is_comparable = expected == mask.bag(after)
    advice = "deciding-read" if expected or actual else ""
    if is_comparable and actual - expected:
        code = "went on to write what it otherwise does not."
        return case.verdict("a write relies on a stale read", dynamodb, code)._replace(advice=advice)
    if any(each.is_condition_failed for each in rest):
        return None  # a condition has caught it
    writes = [each for each in run.exchanges[: position_of(run, hit)] if each.writes and each.site is not None]
    is_same_call = hit.origin.call != "" and writes[case.trial.hidden_write].origin.call == hit.origin.call
    if is_same_call or not hit.origin.call:
        code = "relied on seeing that write."
        verdict = case.verdict("a read misses the write before it", dynamodb, code, may_confirm=is_same_call)
        return verdict._replace(advice=advice)
    if is_comparable and expected - actual and not (case.has_raised or case.has_other_result):
        code = "left out a write, and did not tell its caller."
        # Another function's write often only sets the test up, and lies further back than a table's replicas lag.
        may_be_recent = hit.lag == "stale-index" or writes[case.trial.hidden_write].origin.entry == hit.origin.entry
        may_confirm = may_be_recent and bool(case.endings())
        verdict = case.verdict("a stale read skips a write", dynamodb, code, may_confirm=may_confirm)
        return verdict._replace(advice=advice)
    return None


KIND: Final = FindingKind(_judge, ADVICE, move_blame=_blame_callers_of_shared_reads)
