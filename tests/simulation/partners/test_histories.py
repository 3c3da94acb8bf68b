"""Any six stops, returns and losses of a disk cause only the waits and losses that `histories.py` allows."""

import pytest

from tests.simulation.partners.histories import histories, name_of, play
from tests.support.tiers import tiered

HISTORIES = {name_of(history): history for history in histories(6)}
SHARES = 100


@pytest.mark.parametrize("share", tiered(slow=range(SHARES)))
def test_every_history_waits_and_loses_only_where_it_may(share):
    found = {outcome for history in list(HISTORIES.values())[share::SHARES] for outcome in play(history)}
    assert found <= {"waits", "loses"}


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "outcomes"),
    [
        ("-B -AC +B +C(frame)", []),
    ],
)
def test_a_history_has_its_outcome(name, outcomes):
    assert play(HISTORIES[name]) == outcomes
