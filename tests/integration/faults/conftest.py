"""One cluster for the tests of faults, with signatures enforced."""

import pytest

from tests.integration.faults.programs import KEYS, NO_RETRIES, create_table
from trizone import Cluster


@pytest.fixture(scope="module")
def trizone_cluster():
    with Cluster(credentials=KEYS, lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
def faults(trizone_faults, table):  # noqa: ARG001 (the table exists before any fault)
    return trizone_faults


@pytest.fixture(scope="module")
def client(trizone_cluster):
    return trizone_cluster.client()


@pytest.fixture(scope="module")
def no_retries(trizone_cluster):
    return trizone_cluster.client(config=NO_RETRIES)


@pytest.fixture
def table(client):
    return create_table(client)
