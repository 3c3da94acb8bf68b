"""The cluster that the tests of one file share."""

import pytest

from trizone import Cluster


@pytest.fixture(scope="module")
def trizone():
    """Replaces the plugin's fixture, whose heartbeats over a whole session cost more CPU than these starts."""
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster.endpoint
