"""Damage to a store or a log gives no wrong answer, also before the scrub."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.tiers import tiered

pytestmark = pytest.mark.extended


def outcomes(*options):
    """Return the table of outcomes, once it has no wrong answer."""
    command = [sys.executable, "-m", "tests.support.damage", "--json", *options]
    table = json.loads(subprocess.check_output(command, cwd=Path(__file__).parents[3]))
    assert [damage for damage, counts in table.items() if "wrong" in counts] == []
    return table


@pytest.mark.rotating
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("each", tiered([3], soak=[100]))
def test_damage_is_noticed_before_it_is_served(each):
    table = outcomes(f"--each={each}")
    assert (table["leaf key: flipped"], table["last frame: zeroed"]) == ({"repaired": each}, {"waiting": each})


@pytest.mark.rotating
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("each", tiered([3], soak=[100]))
def test_damage_to_deflated_rows_is_noticed_before_it_is_served(each):
    table = outcomes(f"--each={each}", "--deflated")
    assert table["leaf key: flipped"] == {"repaired": each}
