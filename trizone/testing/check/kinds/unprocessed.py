"""The kind "unprocessed": DynamoDB processes only a part of a batch. Pure.

Say that code puts a, b and c in one BatchWriteItem, and ignores the reply. The trial leaves b and c unprocessed. No
later request has them, and the test misses them, so the finding is confirmed.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trizone.testing.check.case import Case
from trizone.testing.check.finding_kind import FaultOffer, FindingAdvice, FindingKind
from trizone.testing.check.kinds.evidence import request_text
from trizone.testing.check.kinds.remainders import judge_dropped, judge_followed
from trizone.testing.check.model import STUCK_BATCH, Exchange, SiteVerdict, position_of

ADVICE: Final = {
    "unprocessed": FindingAdvice(
        "A batch is cut short when a partition or table is throttled, or when a read exceeds 16 MB. SDKs do not retry "
        "that.",
        "Send UnprocessedItems or UnprocessedKeys again, with a backoff, and raise an error if some remain.",
    ),
}


def _offers(each: Exchange, _rest: list[Exchange]) -> Iterator[FaultOffer]:
    if each.error or each.group != "batch":
        return
    size = len(each.keys)
    if size > 1:
        yield FaultOffer("unprocessed", "unprocessed", score=min(size, 4))
    elif each.origin.file and each.operation != "BatchExecuteStatement":
        yield FaultOffer("unprocessed", STUCK_BATCH)
    else:
        yield FaultOffer("unprocessed", reason="no test sends a batch of two or more")


def _judge(case: Case) -> SiteVerdict | None:
    """Judge whether the code sends a batch's unprocessed items again."""
    hit = case.hit
    last = case.hits[-1]
    dynamodb = f"left {len(hit.left)} of the {len(hit.keys)} items of {request_text(hit)} unprocessed."
    if case.trial.fault == STUCK_BATCH:
        times = "once" if last is hit else f"{len(case.hits)} times in a row"
        dynamodb = f"left items of {request_text(hit)} unprocessed {times}, as it can with a full batch."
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
        return judge_followed(case, "a batch in parts gives another result", dynamodb)
    code = "never sent them again." if last is hit else f"sent them again, but gave up on {len(lost)} in silence."
    verdict = judge_dropped(case, last, "the rest of a batch is never sent", dynamodb, code)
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


KIND: Final = FindingKind(_judge, ADVICE, _offers, wrappers=lambda origin: origin.returners)
