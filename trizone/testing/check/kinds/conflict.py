"""The kind "conflict": DynamoDB cancels a transaction, because another request writes one of its items. Pure.

Say that code takes every TransactionCanceledException to mean "done already". The trial cancels the transaction. The
code neither sends it again nor tells its caller, and the items are missing, so the finding is confirmed.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Final

from trizone.testing.check.case import Case
from trizone.testing.check.finding_kind import FaultOffer, FindingAdvice, FindingKind
from trizone.testing.check.kinds.evidence import has_noticed, request_text
from trizone.testing.check.model import CallSite, Exchange, RecordedRun, SiteVerdict
from trizone.testing.check.targets import CallRoute

RETRY_WITHIN: Final = 3
"""Where calls are unknown: how many requests after a conflict may be its retry, which may first read again."""
SIGNS_OF_THE_ERROR: Final = ("TransactionCancel", "TransactionConflict", "Transaction cancelled")
"""What a test's output has if it quotes DynamoDB's response: the error's code, its reason's, or the start of its text.

An assertion may cut the rest off. A sign only ever weakens a verdict.
"""
ADVICE: Final = {
    "conflict": FindingAdvice(
        "A transaction is cancelled whenever another write touches one of its items at the same time.",
        "Read CancellationReasons. Retry after TransactionConflict, and raise what you do not recognize.",
    ),
}


def _offers(each: Exchange, _rest: list[Exchange]) -> Iterator[FaultOffer]:
    if each.writes and each.group == "transaction" and not each.error:
        yield FaultOffer("conflict", fault="conflict")


def _widen_shared_transactions(routes: Sequence[CallRoute]) -> None:
    """Let the blame reach whoever swallows the conflict, if several callers share the transaction."""
    by_chooser = defaultdict[CallSite, list[CallRoute]](list)
    for route in routes:
        by_chooser[route.places[route.depth_max]].append(route)
    for sharing in by_chooser.values():
        if len(sharing) > 1:
            for route in sharing:
                route.depth_max = len(route.places) - 1


def _judge(case: Case) -> SiteVerdict | None:
    """Judge whether the code retries or reports a transaction that a conflict has cancelled."""
    hit = case.hit
    if hit.origin.call:  # the next transaction of a loop is no retry
        is_retried = _attempts(case.run, hit) > min((_attempts(*twin) for twin in case.twins), default=1)
    else:
        is_retried = any(_is_alike(each, hit) for each in case.later(hit)[:RETRY_WITHIN])
    if is_retried:
        return None
    if case.has_raised or has_noticed(case, hit) or any(each.has_raised for each in case.endings()):
        return None
    # Without the result of the call, a failure that names the error may be that error itself.
    names_the_error = any(each in case.run.output for each in SIGNS_OF_THE_ERROR)
    may_be_passed_on = not case.endings() and case.has_failed and names_the_error
    dynamodb = f"cancelled {request_text(hit)}, because another request was writing one of its items."
    code = "neither tried again nor told its caller."
    return case.verdict("a cancelled transaction is ignored", dynamodb, code, may_confirm=not may_be_passed_on)


def _attempts(run: RecordedRun, write: Exchange) -> int:
    """Count the writes like this one in its call into the application."""
    return sum(each.origin.call == write.origin.call and _is_alike(each, write) for each in run.exchanges)


def _is_alike(each: Exchange, write: Exchange) -> bool:
    return each.writes and (each.site == write.site or each.keys == write.keys)


KIND: Final = FindingKind(
    _judge,
    ADVICE,
    _offers,
    wrappers=lambda origin: min(origin.returners, origin.forwarders),
    depth_max=lambda origin: origin.forwarders,
    move_blame=_widen_shared_transactions,
)
