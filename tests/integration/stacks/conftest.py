import pytest

from tests.integration.stacks.driver import StackDriver
from trizone import Cluster


@pytest.fixture(scope="package")
def cluster():
    with Cluster() as running:
        yield running


@pytest.fixture
def stack(cluster):
    return StackDriver(cluster)
