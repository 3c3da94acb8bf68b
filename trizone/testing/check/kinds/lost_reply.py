"""The kind "lost-reply": DynamoDB applies a write, and its reply is lost. Pure.

Say that code adds 10 to a stock of 0. The trial drops the reply, and the SDK sends the update again. The stock becomes
10 and then 20, where the undisturbed runs leave 10, so the finding is confirmed.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from trizone.testing.check.case import Case, rest_after
from trizone.testing.check.comparison import written
from trizone.testing.check.finding_kind import FaultOffer, FindingAdvice, FindingKind
from trizone.testing.check.kinds.evidence import change_text, request_text
from trizone.testing.check.model import Exchange, SiteVerdict

_REVISION: Final = re.compile(r"(?:^|_)(?:rev|revision|version)(?:_?(?:number|no))?$", re.IGNORECASE)
ADVICE: Final = {
    "lost-reply": FindingAdvice(
        "After a timeout, a broken connection or an error 500, the SDK retries a write that may have succeeded.",
        "Send the write as a transaction. The SDK adds a ClientRequestToken, by which DynamoDB recognizes the retry.",
    ),
}


def _offers(each: Exchange, _rest: list[Exchange]) -> Iterator[FaultOffer]:
    if not each.writes or each.is_idempotent:
        return
    if each.error:
        yield FaultOffer("lost-reply", reason="the write succeeds in no test")
    else:
        yield FaultOffer("lost-reply", fault="lost-reply")


def _judge(case: Case) -> SiteVerdict | None:
    """Judge whether it is safe to retry a write that was applied, but whose reply was lost."""
    hit = case.hit
    retry = next((each for each in case.later(hit) if (each.site, each.keys) == (hit.site, hit.keys)), None)
    if retry is None or (hit.origin.call != retry.origin.call and hit.digest != retry.digest):
        return None
    dynamodb = f"applied {request_text(hit)}, and the reply was lost."
    if retry.after and retry.after != hit.after and (retry.digest == hit.digest or case.has_changed):
        key = next(key for key, item in retry.after.items() if item != hit.after.get(key))
        code = f"sent it again, and {change_text(hit.after.get(key, {}), retry.after[key])}."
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


KIND: Final = FindingKind(_judge, ADVICE, _offers)
