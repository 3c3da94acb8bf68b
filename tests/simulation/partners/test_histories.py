"""Any six stops, returns and losses of a disk cause only the waits and losses that `histories.py` allows."""

import pytest

from tests.simulation.partners.histories import histories, name_of, play

HISTORIES = {name_of(history): history for history in histories(6)}
SHARES = 100


@pytest.mark.slow
@pytest.mark.parametrize("share", range(SHARES))
def test_every_history_waits_and_loses_only_where_it_may(share):
    for history in list(HISTORIES.values())[share::SHARES]:
        play(history)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "outcomes"),
    [
        ("-A -B +A -C +B +C", []),
        ("-B -AC +C +B +A", ["waits"]),
        ("-B -AC +B +C(copy 0)", ["waits"]),
        ("-B -AC +B +C(late 0)", ["loses"]),
    ],
)
def test_a_history_has_its_outcome(name, outcomes):
    assert play(HISTORIES[name]) == outcomes
