"""Tells which version of the check's rules first made a finding, so that an upgrade does not fail unchanged code. Pure.

A change that confirms findings which the last release did not must add its rule here, under a new version.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from trizone.testing.check.model import ONLY_ITEM, STUCK_BATCH, SiteFinding

FIRST_RULES: Final = 1
"""Those of release 0.4.0."""
SECOND_RULES: Final = 2
"""Those of release 0.5.0."""
THIRD_RULES: Final = 3
"""Those of release 0.6.0. Only they leave out the modules that `guessed_helpers.py` finds."""
FOURTH_RULES: Final = 4
"""Those of release 0.7.0."""


class AddedRule(NamedTuple):
    """A gain of the check: the version that brought it, and a test of whether a finding needs it."""

    version: int
    is_needed_by: Callable[[SiteFinding], bool]


def _has_made_up_reply(finding: SiteFinding) -> bool:
    return finding.trial.fault in (ONLY_ITEM, STUCK_BATCH)


def _is_among_parallel_requests(finding: SiteFinding) -> bool:
    return finding.trial.kind in ("short-page", "unprocessed") and finding.exchange.origin.is_parallel


ADDED_RULES: Final = (
    AddedRule(SECOND_RULES, _has_made_up_reply),
    AddedRule(SECOND_RULES, _is_among_parallel_requests),
    AddedRule(SECOND_RULES, lambda finding: finding.trial.test_fails_anyway),
    AddedRule(THIRD_RULES, lambda finding: finding.trial.is_at_limit),
    AddedRule(FOURTH_RULES, lambda finding: finding.trial.was_crowded_out),
    AddedRule(FOURTH_RULES, lambda finding: finding.trial.site.is_learned),
)
"""Races came with the second rules too. Those are not listed, because they fail only a check that asks for that."""
RULES_VERSION: Final = FOURTH_RULES


def version_needed(finding: SiteFinding) -> int:
    """Return the first version of the rules that makes this finding."""
    return max((each.version for each in ADDED_RULES if each.is_needed_by(finding)), default=FIRST_RULES)
