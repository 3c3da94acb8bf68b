"""The order in which a replica tries the sources of a state."""

import pytest

from trizone.storagenode.replicas.replacing.sources import Local, Offers, choose_sources


@pytest.mark.parametrize(
    ("offers", "sources"),
    [
        (Offers(1, 5, 9, leader=2), [Local.STORE, Local.SNAPSHOT, Local.LOG, 2]),
        (Offers(1), [Local.LOG]),
        (Offers(6, 5, 4), [Local.STORE]),
        (Offers(7, 5, 6), [Local.SNAPSHOT]),
        (Offers(8, 5, 6), []),
        (Offers(0, 5, 6), []),
        (Offers(8, has_parent=True, leader=2), [Local.PARENT, 2]),
        (Offers(leader=3, peers=(2, 3)), [3, 2]),
        (Offers(leader=3, live_peer=2), [3]),
        (Offers(leader=3, live_peer=2, hears_leader=False), [2, 3]),
    ],
)
def test_the_cheapest_state_that_the_log_continues_comes_first(offers, sources):
    assert choose_sources(offers) == sources
