"""The scrub is as slow as its interval allows, and no faster than it may be."""

import pytest

from trizone.storagenode.upkeep.scrub import BYTES_PER_SECOND_MIN, SHARE_OF_INTERVAL, rate

HOUR, ALLOWED = 3600.0, 32 << 20


@pytest.mark.parametrize("gigabytes", [10, 20, 40])
def test_the_scrub_ends_before_the_next_round_and_not_much_sooner(gigabytes: int) -> None:
    taken = (gigabytes << 30) / rate(gigabytes << 30, HOUR, ALLOWED)
    assert HOUR * SHARE_OF_INTERVAL / 4 < taken < HOUR * SHARE_OF_INTERVAL


def test_it_keeps_to_what_is_allowed_and_does_not_crawl() -> None:
    assert rate(1 << 40, HOUR, ALLOWED) == ALLOWED
    assert rate(1 << 40, HOUR, 1 << 20) == 1 << 20
    assert rate(10, HOUR, ALLOWED) == BYTES_PER_SECOND_MIN
