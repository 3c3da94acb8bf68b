"""One cluster for each file, and a way to run the shell on it."""

import pytest

from tests.support.launching import called
from trizone import Cluster


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
def sql(cluster):
    """Run `trizone sql -e`, and return its output. With `fails`, return its error."""

    def run(text, *options, fails=False):
        ended = called("sql", "--endpoint", cluster.endpoint, "-e", text, *options)
        assert ended.returncode == int(fails), ended.stderr
        return ended.stderr if fails else ended.stdout

    return run
