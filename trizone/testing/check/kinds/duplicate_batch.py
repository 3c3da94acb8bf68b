"""The kind "duplicate-batch": Lambda delivers a batch of a stream's records twice. Pure.

Say that a handler adds 1 to a total for each record. The trial calls it twice with one event. The total changes twice,
and ends higher than in the undisturbed runs, so the finding is confirmed.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from trizone.testing.check.case import Case
from trizone.testing.check.comparison import Mask, differs, stored
from trizone.testing.check.finding_kind import FaultOffer, FindingAdvice, FindingKind
from trizone.testing.check.kinds.evidence import change_text, request_text
from trizone.testing.check.model import CallSite, Exchange, RecordedRun, SiteVerdict, Values, at_site

ADVICE: Final = {
    "duplicate-batch": FindingAdvice(
        "Lambda delivers each record at least once, and repeats a batch after an error or a timeout.",
        "In one transaction with the write, put an item for the record's eventID with attribute_not_exists. Skip the "
        "record if that condition fails.",
    ),
}


def _offers(each: Exchange, _rest: list[Exchange]) -> Iterator[FaultOffer]:
    if each.writes and each.origin.trigger and not each.error:
        yield FaultOffer("duplicate-batch", fault="duplicate-batch")


def _judge(case: Case) -> SiteVerdict | None:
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
            change = change_text(old, new) if old else "stored a second item"
            code = f"repeated {request_text(case.hit)}, and {change}."
            return case.verdict("a repeated batch is applied twice", dynamodb, code)
    if _raising(case.run, site) > _raising(after, site):
        code = f"repeated {request_text(case.hit)}, and failed on its own condition."
        code += " Lambda would retry that batch for ever."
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


KIND: Final = FindingKind(_judge, ADVICE, _offers)
