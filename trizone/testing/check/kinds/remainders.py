"""Judges what code has done with a remainder, for batches and pages alike. Pure.

A remainder is the work that a reply leaves: a batch's unprocessed keys (`left`), or a page's continuation key (`next`),
which the following page has as its `start`.
"""

from __future__ import annotations

from trizone.testing.check.case import Case, rest_after
from trizone.testing.check.kinds.evidence import has_noticed
from trizone.testing.check.model import REMAINDERS, Exchange, SiteVerdict, at_site


def judge_followed(case: Case, title: str, dynamodb: str) -> SiteVerdict | None:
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


def judge_dropped(case: Case, last: Exchange, title: str, dynamodb: str, code: str) -> SiteVerdict | None:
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
    if case.has_raised or case.new_paths() or (hit.writes and has_noticed(case, last)):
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
