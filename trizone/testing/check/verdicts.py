"""Judges whether the application has handled the fault of a trial, with one rule for each behaviour. Pure.

A trial reruns a test with one injected fault. A rule gets it as a `Case`, in which `hit` is the first request that the
fault has changed, `twins` are the same request in two undisturbed runs, and `endings` say what the application returned
or raised. It returns None if it finds no bug. Its texts `dynamodb` and `code` complete the report's sentences
"DynamoDB ..." and "The code ...".

"The call" is the test's call into the application, and `origin.call` is its id, or "" if unknown. A remainder is the
work that a reply leaves: a batch's unprocessed keys (`left`), or a page's continuation key (`next`), which the
following page has as its `start`. `Case.has_changed` says that the test has failed or has left other data, and
`Case.new_paths()` has the parts of the call's result that only the trial has, such as a page token.

A rule first needs evidence in the requests. It then looks for signs that the application has told its caller, which is
no bug. Where those cannot be seen, as without a hook in the tested process, a doubtful case stays unconfirmed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from trizone.testing.check.case import Case, rest_after
from trizone.testing.check.comparison import Mask, differs, stored, written
from trizone.testing.check.model import (
    ONLY_ITEM,
    PAGE_REPEATS_MAX,
    REMAINDERS,
    STUCK_BATCH,
    CallSite,
    Exchange,
    Kind,
    RecordedRun,
    SiteVerdict,
    Values,
    at_site,
    position_of,
)

RETRY_WITHIN: Final = 3
"""Where calls are unknown: how many requests after a conflict may be its retry, which may first read again."""
_REVISION: Final = re.compile(r"(?:^|_)(?:rev|revision|version)(?:_?(?:number|no))?$", re.IGNORECASE)
_CONFLICT_CODES: Final = ("TransactionCanceled", "TransactionConflict")
"""The API's codes for the error and for its reason. Every SDK names its exception after the first."""


def judge(case: Case) -> SiteVerdict | None:
    """Return what the trial has shown, or None if the code has handled the behaviour."""
    if case.trial.fault == ONLY_ITEM:
        return _only_item(case)
    verdict = _RULES[case.trial.kind](case)
    if verdict is None and case.run.outcome == "stopped":
        dynamodb = f"answered {_request(case.hit)} as the fault {case.hit.fault} does."
        return case.verdict("the test does not end", dynamodb, "loops, or waits for long.", may_confirm=False)
    return verdict


def _request(exchange: Exchange) -> str:
    return f"the {exchange.operation} on {exchange.table}"


def _unprocessed(case: Case) -> SiteVerdict | None:
    """Judge whether the code sends a batch's unprocessed items again."""
    hit = case.hit
    last = case.hits[-1]
    dynamodb = f"left {len(hit.left)} of the {len(hit.keys)} items of {_request(hit)} unprocessed."
    if case.trial.fault == STUCK_BATCH:
        times = "once" if last is hit else f"{len(case.hits)} times in a row"
        dynamodb = f"left items of {_request(hit)} unprocessed {times}, as it can with a full batch."
    left = {key for each in case.hits for key in each.left}
    lost = set(left)
    is_next = True  # while the application has only written since a batch write, or only read since a batch read
    for each in case.later(hit):
        is_alike = each.site is not None and each.writes == hit.writes
        is_next &= is_alike
        # A later test may well send the same items, so they count only where they look like the rest.
        is_rest = each.operation == hit.operation and left.issuperset(each.keys)
        is_same_call = bool(case.run.endings) and each.origin.call == hit.origin.call
        if is_alike and (is_next or is_rest or is_same_call) and not each.error:
            lost -= set(each.keys) - set(each.left)
    if not lost and case.trial.fault == STUCK_BATCH:
        return None
    if not lost:
        return _after_following(case, "a batch in parts gives another result", dynamodb)
    code = "never sent them again." if last is hit else f"sent them again, but gave up on {len(lost)} in silence."
    verdict = _dropped(case, last, "the rest of a batch is never sent", dynamodb, code)
    # DynamoDB processes at least one item each time, so a batch that cannot grow needs only as many attempts.
    if verdict and last.fault == STUCK_BATCH and not _may_grow(case):
        return verdict._replace(is_confirmed=False, code=f"{verdict.code} That matters only for a larger batch.")
    return verdict


def _may_grow(case: Case) -> bool:
    """Return whether the size of the disturbed batch follows from an argument, or from a page that its call read."""
    origin = case.hit.origin
    earlier = case.run.exchanges[: position_of(case.run, case.hit)]
    pages = (each for each in earlier if each.group == "page" and each.origin.call == origin.call)
    return origin.is_sized_by_caller or any(each.rows >= len(case.hit.keys) for each in pages)


def _short_page(case: Case) -> SiteVerdict | None:
    """Judge whether the code reads on after a page that has ended early."""
    hit = case.hit
    starts = {each.start for each in case.later(case.hit)}
    dynamodb = f"ended a page of {_request(hit)} early, with a key to continue from."
    last = next((each for each in case.hits if each.next not in starts), None)  # the page at which it has stopped
    if (last or hit).fault == "empty-page":
        dynamodb = f"answered {_request(hit)} with a page that has no items, but a key to continue from."
    usual_requests = len(at_site(case.controls[1], case.trial.site))
    is_looping = len(case.hits) >= PAGE_REPEATS_MAX and 2 * usual_requests < PAGE_REPEATS_MAX
    if is_looping and last:
        effect = f"would not have ended, so the fault was lifted after {PAGE_REPEATS_MAX} requests."
        return SiteVerdict(True, "the first page is read for ever", dynamodb, "asked again without that key.", effect)
    if last is None:
        return _after_following(case, "several pages give another result", dynamodb)
    if not (case.has_changed or case.has_other_result or (last is hit and not case.endings())):
        return None  # it had all that it needed
    code = "never used that key." if last is hit else "followed the first key, but not this one."
    title = "an empty page is taken for the end" if last.fault == "empty-page" else "later pages are never read"
    return _dropped(case, last, title, dynamodb, code)


def _only_item(case: Case) -> SiteVerdict | None:
    """Judge code whose test has one item. It needs the later pages if it has also used the copy of that item."""
    hit = case.hit
    if not case.twins or any(each.start == hit.next for each in case.later(hit)) or case.run.outcome == "stopped":
        return None
    dynamodb = f"ended a page of {_request(hit)} with a key to continue from."
    verdict = _dropped(case, hit, "later pages are never read", dynamodb, "never used that key.")
    if verdict is None:
        return None
    is_clear = not verdict.may_be_passed_on
    effect = "has only one item here. With a copy of it on the page, "
    if _items_after(case.run, hit) > max(_items_after(*twin) for twin in case.twins):
        return verdict._replace(is_confirmed=is_clear, effect=effect + "the code went on to handle both.")
    if case.has_more_results():
        return verdict._replace(is_confirmed=is_clear, effect=effect + "the call's result included both.")
    if case.run.outcome == "assertion" and case.has_failed and not case.has_other_result:
        return verdict._replace(is_confirmed=False, effect=effect + f"it failed: {case.run.failure}")
    return None


def _items_after(run: RecordedRun, exchange: Exchange) -> int:
    """Count the items in the later requests of the same call, without each site's first, so that only loops count."""
    counts = Counter[CallSite | None]()
    for each in rest_after(run, exchange):
        counts[each.site] += len(each.keys)
    return sum(count - 1 for count in counts.values())


def _after_following(case: Case, title: str, dynamodb: str) -> SiteVerdict | None:
    """Judge code that has asked for everything. Tests may count requests, so their failure alone confirms nothing."""
    if not case.has_changed or case.has_raised or case.new_paths() or not _is_followed_in_call(case):
        return None
    has_lost_items = case.has_fewer_results() or (case.has_crashed and not case.may_lack_a_stub)
    may_confirm = has_lost_items or (case.has_other_data and not case.has_failed)
    return case.verdict(title, dynamodb, "asked for the rest as well.", may_confirm=may_confirm)


def _is_followed_in_call(case: Case) -> bool:
    """Return whether the same call has read the next page. True also without a next page, or if calls are unknown."""
    hit = case.hit
    return not (hit.next and hit.origin.call) or any(each.start == hit.next for each in rest_after(case.run, hit))


def _dropped(case: Case, last: Exchange, title: str, dynamodb: str, code: str) -> SiteVerdict | None:
    """Judge code that has not requested what `last` left to do. It may have passed that on to its caller."""
    hit = case.hit
    # Whether the code has read the remainder from the reply. None means that this could not be observed.
    has_looked = case.run.looked.get(last.origin.request)
    if case.run.outcome == "stopped":  # code that has taken up the first remainder may be in a long backoff
        return case.verdict(title, dynamodb, code) if last is hit else None
    if any(part in REMAINDERS for path in case.new_paths() for part in path.split(".")):
        return None  # it has returned the remainder
    if has_looked is False and last is hit:
        return case.verdict(title, dynamodb, code)
    if case.has_crashed and has_looked and last is hit:
        code = "looked at the rest, and crashed before it could ask for that."
        return case.verdict(title, dynamodb, code, may_confirm=not case.may_lack_a_stub)
    if case.has_raised or case.new_paths() or (hit.writes and _has_noticed(case, last)):
        return None
    if last is hit and case.has_lost_a_flag():
        return None
    # The undisturbed call may leave a page unread too, as an API does that returns one page at a time.
    if any(twin.next and all(each.start != twin.next for each in rest_after(run, twin)) for run, twin in case.twins):
        if hit.origin.call and last is hit:
            return None  # it reads the key, and leaves it to the caller without the fault too
        return case.verdict(title, dynamodb, code, may_confirm=False) if case.has_changed else None
    # Decide whether the remainder may still have reached the caller, which leaves the finding unconfirmed.
    if case.endings():
        depths = range(1, len(case.run.endings[hit.origin.request]))
        # A function outside the wrappers may have kept the rest, or a wrapper's key may be part of a text.
        outside_wrappers = range(1, depths.stop - case.wrappers)
        is_unclear = any(map(case.new_paths, outside_wrappers)) or (case.wrappers > 0 and case.has_longer_result())
        inner = filter(None, map(case.endings, depths))
        if case.has_other_result and any(
            disturbed.has_raised and not before.has_raised for disturbed, before, _ in inner
        ):
            if case.endings()[0].result:
                return None  # an error has become another answer, such as a status 500
            is_unclear = True
    elif has_looked is None:
        is_unclear = last is hit and any(each.start for each in at_site(case.controls[1], case.trial.site))
    else:
        is_unclear = last is hit
    if is_unclear and not case.has_changed:
        return None
    if is_unclear:
        code += " It may have passed the rest to its caller."
    return case.verdict(title, dynamodb, code, may_confirm=not is_unclear)._replace(may_be_passed_on=is_unclear)


def _has_noticed(case: Case, write: Exchange) -> bool:
    """Return whether the caller has learnt of a failed write from the call, and not by reading the data."""
    if not case.endings():
        return case.has_failed and not case.later(write)
    has_read_back = any(not each.writes for each in rest_after(case.run, write))
    return case.has_other_result and not (has_read_back and case.has_only_other_numbers())


def _lost_reply(case: Case) -> SiteVerdict | None:
    """Judge whether it is safe to retry a write that was applied, but whose reply was lost."""
    hit = case.hit
    retry = next((each for each in case.later(hit) if (each.site, each.keys) == (hit.site, hit.keys)), None)
    if retry is None or (hit.origin.call != retry.origin.call and hit.digest != retry.digest):
        return None
    dynamodb = f"applied {_request(hit)}, and the reply was lost."
    if retry.after and retry.after != hit.after and (retry.digest == hit.digest or case.has_changed):
        key = next(key for key, item in retry.after.items() if item != hit.after.get(key))
        code = f"sent it again, and {_change(hit.after.get(key, {}), retry.after[key])}."
        is_harmless = not case.has_failed and _only_skips_a_revision(hit, retry)
        return case.verdict("a write is applied twice", dynamodb, code, may_confirm=not is_harmless)
    if not (case.has_changed or case.has_other_result):
        return None
    if retry.is_condition_failed:
        code = "sent it again, and took the failure of its own condition for somebody else's write."
        verdict = case.verdict("a write that has succeeded is treated as failed", dynamodb, code)
        return verdict._replace(is_needless_error=_is_needless_error(case, retry))
    if retry.old_item != hit.old_item and not retry.error:
        code = "sent it again, and relied on the old item in that reply, which the first attempt had replaced."
        return case.verdict("a retried write returns its own effect", dynamodb, code)
    return None


def _only_skips_a_revision(write: Exchange, retry: Exchange) -> bool:
    """Return whether the retry has changed nothing but a revision number, which need only grow."""
    changed = (item.items() ^ write.after.get(key, {}).items() for key, item in retry.after.items())
    return all(_REVISION.search(path) for pairs in changed for path, _ in pairs)


def _is_needless_error(case: Case, retry: Exchange) -> bool:
    """Return whether only the call's answer is wrong: it has made its usual writes, or has stopped with an error."""
    actual = len(written(rest_after(case.run, retry)))
    if not case.hit.origin.call:
        return case.has_failed and not actual
    if not actual and (case.has_raised or any(each.is_error for each in case.endings()[:1])):
        return True
    return all(len(written(rest_after(*twin))) == actual for twin in case.twins)


def _change(first: Values, second: Values) -> str:
    """Describe one difference between two versions of an item."""
    path = min((each for each in first.keys() & second.keys() if first[each] != second[each]), default="")
    return f"{path} became {first[path]} and then {second[path]}" if path else "the item changed again"


def _stale_read(case: Case) -> SiteVerdict | None:
    """Judge whether the code relies on an eventually consistent read to show its own last write."""
    hit = case.hit
    run = case.run
    rest = rest_after(run, hit)
    if not (case.has_changed and case.twins):
        return None
    source = "a global index" if hit.lag == "stale-index" else "a replica"
    dynamodb = f"answered {_request(hit)} from {source} that lacked the application's own last write."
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


def _conflict(case: Case) -> SiteVerdict | None:
    """Judge whether the code retries or reports a transaction that a conflict has cancelled."""
    hit = case.hit
    if hit.origin.call:  # the next transaction of a loop is no retry
        is_retried = _attempts(case.run, hit) > min((_attempts(*twin) for twin in case.twins), default=1)
    else:
        is_retried = any(_is_alike(each, hit) for each in case.later(hit)[:RETRY_WITHIN])
    if is_retried:
        return None
    if case.has_raised or _has_noticed(case, hit) or any(each.has_raised for each in case.endings()):
        return None
    # Without the result of the call, a failure that names the error may be that error itself.
    names_the_error = any(each in case.run.output for each in _CONFLICT_CODES)
    may_be_passed_on = not case.endings() and case.has_failed and names_the_error
    dynamodb = f"cancelled {_request(hit)}, because another request was writing one of its items."
    code = "neither tried again nor told its caller."
    return case.verdict("a cancelled transaction is ignored", dynamodb, code, may_confirm=not may_be_passed_on)


def _attempts(run: RecordedRun, write: Exchange) -> int:
    """Count the writes like this one in its call into the application."""
    return sum(each.origin.call == write.origin.call and _is_alike(each, write) for each in run.exchanges)


def _is_alike(each: Exchange, write: Exchange) -> bool:
    return each.writes and (each.site == write.site or each.keys == write.keys)


def _duplicate_batch(case: Case) -> SiteVerdict | None:
    """Judge whether a stream's handler is idempotent."""
    site = case.trial.site
    before, after = case.controls
    dynamodb = "delivered a batch of stream records twice."
    mask = case.mask
    changes = _changes(case.run, site, mask)
    if len(changes) > len(_changes(after, site, mask)):
        items = _stored_by(case.run, site)
        if differs(items, _stored_by(before, site), _stored_by(after, site)):
            old, new = changes[-1]
            code = f"repeated {_request(case.hit)}, and {_change(old, new) if old else 'stored a second item'}."
            return case.verdict("a repeated batch is applied twice", dynamodb, code)
    if _raising(case.run, site) > _raising(after, site):
        code = (
            f"repeated {_request(case.hit)}, and failed on its own condition. Lambda would retry that batch for ever."
        )
        return case.verdict("a repeated batch fails", dynamodb, code)
    return None


def _stored_by(run: RecordedRun, site: CallSite) -> list[Values]:
    """Return the final state of the items that the site has written."""
    keys = {key for exchange in at_site(run, site) for key in exchange.after}
    return stored(run, keys)


def _changes(run: RecordedRun, site: CallSite, mask: Mask) -> list[tuple[Values, Values]]:
    """Return each item before and after each write of the site that has changed it."""
    items: dict[str, Values] = {}
    changes = []
    for each in run.exchanges:
        for key, item in each.after.items():
            if each.site == site and (key not in items or mask.visible(items[key]) != mask.visible(item)):
                changes.append((mask.visible(items.get(key, {})), mask.visible(item)))
            items[key] = item
    return changes


def _raising(run: RecordedRun, site: CallSite) -> int:
    """Count the failed conditions at the site after which the handler has raised."""
    stacks = (run.endings.get(each.origin.request) for each in at_site(run, site) if each.is_condition_failed)
    return sum(1 for stack in stacks if stack and stack[0] and stack[0].has_raised)


_RULES: Final[Mapping[Kind, Callable[[Case], SiteVerdict | None]]] = {
    "unprocessed": _unprocessed,
    "short-page": _short_page,
    "lost-reply": _lost_reply,
    "stale-read": _stale_read,
    "conflict": _conflict,
    "duplicate-batch": _duplicate_batch,
}
