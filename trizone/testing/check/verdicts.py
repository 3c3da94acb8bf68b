"""Judges whether the application has handled the fault of a trial, by the rule of its kind in `kinds/`. Pure."""

from __future__ import annotations

from trizone.testing.check.case import Case
from trizone.testing.check.kinds.evidence import request_text
from trizone.testing.check.kinds.registry import FINDING_KINDS
from trizone.testing.check.model import ONLY_ITEM, SiteVerdict


def judge(case: Case) -> SiteVerdict | None:
    """Return what the trial has shown, or None if the code has handled the behaviour."""
    verdict = FINDING_KINDS[case.trial.kind].judge(case)
    if verdict is None and case.run.outcome == "stopped" and case.trial.fault != ONLY_ITEM:
        dynamodb = f"answered {request_text(case.hit)} as the fault {case.hit.fault} does."
        return case.verdict("the test does not end", dynamodb, "loops, or waits for long.", may_confirm=False)
    return verdict
