"""Which zones look misspelled."""

import pytest

from trizone.toolkit.client.node_warnings import meant_zone


@pytest.mark.parametrize(
    ("zones", "expected"),
    [
        ("a b c A", {"A": "a"}),
        ("us-east-1a us-east-1b us-east-1c us-east1b", {"us-east1b": "us-east-1b"}),
        ("us-east-1a us-east-1b us-esat-1a", {"us-esat-1a": "us-east-1a"}),
        ("us-east-1a us-east-1b us-east-1c c", {"c": "us-east-1c"}),
        ("north north south west nroth", {"nroth": "north"}),
        ("us-east-1a us-east-1b us-east-1c us-east-1d", {}),
        ("dc1-a dc2-a dc3-a dc4-a", {}),
        ("rack-8 rack-9 rack-10 rack-11", {}),
        ("north south east west", {}),
    ],
)
def test_a_zone_that_nearly_repeats_another_is_named(zones, expected):
    sizes = {zone: zones.split().count(zone) for zone in zones.split()}
    assert {zone: meant for zone in sizes if (meant := meant_zone(zone, sizes))} == expected
