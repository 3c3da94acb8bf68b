"""Random worlds of two and three regions: whatever is delayed, repeated, reordered, restarted, they end alike."""

import pytest

from tests.property.worlds.regions import STEPS, world

pytestmark = pytest.mark.extended

SEEDS = 60


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("first", range(0, SEEDS, 10))
def test_regions_end_with_the_last_writers_item(first: int) -> None:
    dropped = 0
    for seed in range(first, first + 10):
        made = world(seed)
        for _ in range(STEPS):
            made.step()
        made.check()
        dropped += made.dropped
    assert dropped, "no tombstone was ever let go: the worlds prove less than they should"


def test_deleted_items_stay_deleted_where_tombstones_have_gone() -> None:
    """Late copies of requests that were answered long ago change nothing."""
    for seed in range(100, 110):
        made = world(seed)
        copies = []
        for _ in range(STEPS):
            made.step()
            copies += made.network
        made.settle()
        made.let_go()
        before = {name: made.rows(name) for name in made.names}
        made.network = list(copies)
        while made.network:
            made.deliver(everything=True)
        assert {name: made.rows(name) for name in made.names} == before
        made.check()
