"""The order in which a replica tries its peers."""

import pytest

from trizone.storagenode.replicas.replacing.sources import choose_sources


@pytest.mark.parametrize(
    ("leader", "others", "sources"),
    [
        (0, {}, []),
        (3, {"peers": (2, 3)}, [3, 2]),
        (3, {"live_peer": 2}, [3]),
        (3, {"live_peer": 2, "hears_leader": False}, [2, 3]),
    ],
)
def test_the_leader_comes_first_unless_only_another_is_heard(leader, others, sources):
    assert choose_sources(leader, **others) == sources
