"""The kind "short-page": DynamoDB ends a page early, with a key to continue from. Pure.

Say that code returns the `Items` of one Query, and its test stores four. The trial ends the page early. No later
request starts at its key, and the test gets fewer items, so the finding is confirmed.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from typing import Final

from trizone.testing.check.case import Case, rest_after
from trizone.testing.check.finding_kind import FaultOffer, FindingAdvice, FindingKind
from trizone.testing.check.kinds.evidence import request_text
from trizone.testing.check.kinds.remainders import judge_dropped, judge_followed
from trizone.testing.check.model import (
    ONLY_ITEM,
    PAGE_REPEATS_MAX,
    CallSite,
    Exchange,
    RecordedRun,
    SiteVerdict,
    at_site,
)

LARGE_LIMIT: Final = 1_000
"""With a lower Limit and no filter, a page of ordinary items cannot reach 1 MB. The caller wants just that many."""
_UNIQUE_INDEX: Final = re.compile(r"index \S*(?:email|slug|token|hash|phone|username)", re.IGNORECASE)
ADVICE: Final = {
    "short-page": FindingAdvice(
        "A page ends after 1 MB or at its Limit, both counted before the filter, so it can even be empty.",
        "Pass LastEvaluatedKey as ExclusiveStartKey until a reply has none, even after an empty page, or use the "
        "SDK's paginator.",
    ),
}


def _offers(each: Exchange, rest: list[Exchange]) -> Iterator[FaultOffer]:
    """Yield the faults that could end the first page of a Query, Scan or SELECT early."""
    if each.error or each.group != "page" or each.start:
        return
    is_followed = bool(each.next) and any(later.start == each.next for later in rest)
    if 0 < each.limit < LARGE_LIMIT and not (each.is_filtered or is_followed):
        return
    score = min(each.rows, 3)
    may_have_more = each.rows > 1 or each.limit or each.operation == "Scan"
    if each.is_filtered and each.rows and may_have_more and each.operation != "ExecuteStatement":
        yield FaultOffer("short-page", "empty-page", score)
    if each.rows > 1:
        yield FaultOffer("short-page", "short-page", score)
    elif each.rows and each.origin.file and not _seeks_one_item(each) and each.operation != "ExecuteStatement":
        yield FaultOffer("short-page", ONLY_ITEM)
    else:
        yield FaultOffer("short-page", reason="no test reads two or more items")


def _seeks_one_item(page: Exchange) -> bool:
    """Return whether a request names a whole key, or a key of an index whose name suggests unique values."""
    return page.has_whole_key or (page.operation == "Query" and bool(_UNIQUE_INDEX.match(page.expression)))


def _judge(case: Case) -> SiteVerdict | None:
    """Judge whether the code reads on after a page that has ended early."""
    if case.trial.fault == ONLY_ITEM:
        return _only_item(case)
    hit = case.hit
    starts = {each.start for each in case.later(case.hit)}
    dynamodb = f"ended a page of {request_text(hit)} early, with a key to continue from."
    last = next((each for each in case.hits if each.next not in starts), None)  # the page at which it has stopped
    if (last or hit).fault == "empty-page":
        dynamodb = f"answered {request_text(hit)} with a page that has no items, but a key to continue from."
    usual_requests = len(at_site(case.controls[1], case.trial.site))
    is_looping = len(case.hits) >= PAGE_REPEATS_MAX and 2 * usual_requests < PAGE_REPEATS_MAX
    if is_looping and last:
        effect = f"would not have ended, so the fault was lifted after {PAGE_REPEATS_MAX} requests."
        return SiteVerdict(True, "the first page is read for ever", dynamodb, "asked again without that key.", effect)
    if last is None:
        return judge_followed(case, "several pages give another result", dynamodb)
    if not (case.has_changed or case.has_other_result or (last is hit and not case.endings())):
        return None  # it had all that it needed
    code = "never used that key." if last is hit else "followed the first key, but not this one."
    title = "an empty page is taken for the end" if last.fault == "empty-page" else "later pages are never read"
    return judge_dropped(case, last, title, dynamodb, code)


def _only_item(case: Case) -> SiteVerdict | None:
    """Judge code whose test has one item. It needs the later pages if it has also used the copy of that item."""
    hit = case.hit
    if not case.twins or any(each.start == hit.next for each in case.later(hit)) or case.run.outcome == "stopped":
        return None
    dynamodb = f"ended a page of {request_text(hit)} with a key to continue from."
    verdict = judge_dropped(case, hit, "later pages are never read", dynamodb, "never used that key.")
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


KIND: Final = FindingKind(_judge, ADVICE, _offers, wrappers=lambda origin: origin.returners)
