"""Says for each sort of finding when it happens on AWS, and how to fix it. Pure.

tests/integration/testing/check/test_advice.py applies each fix, and shows that the bug is gone.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from trizone.testing.check.finding_kind import FindingAdvice
from trizone.testing.check.kinds.registry import FINDING_KINDS
from trizone.testing.check.model import SiteFinding
from trizone.testing.check.races.advice import RACE_ADVICE

ADVICE: Final[Mapping[str, FindingAdvice]] = {
    name: advice for kind in FINDING_KINDS.values() for name, advice in kind.advice.items()
} | RACE_ADVICE
"""By kind, and by the narrower names in `SiteVerdict.advice`."""


def advice_for(finding: SiteFinding) -> FindingAdvice:
    """Return the advice that fits the finding's evidence."""
    return ADVICE[finding.verdict.advice or finding.trial.kind]
