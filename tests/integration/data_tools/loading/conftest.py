"""The fixtures of the tests of `trizone table copy`."""

import os
import signal

import pytest

from tests.integration.data_tools.loading.copy_sides import CopySides
from trizone import Cluster


@pytest.fixture
def empty_environment(monkeypatch, tmp_path):
    """No AWS credentials can be found, and checkpoints go to a temporary folder."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    for name in ("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"):
        monkeypatch.setenv(name, str(tmp_path / name))
    monkeypatch.chdir(tmp_path)
    handler = signal.getsignal(signal.SIGTERM)
    yield
    signal.signal(signal.SIGTERM, handler)


@pytest.fixture(scope="module")
def two_clusters():
    with Cluster(lazy_partitions=False) as source, Cluster(lazy_partitions=False) as destination:
        yield source, destination


@pytest.fixture
def sides(two_clusters, empty_environment, monkeypatch, capsys):  # noqa: ARG001
    """Two empty clusters behind proxies. Retries follow each other quickly."""
    monkeypatch.setattr("trizone.toolkit.client.dynamo_client.FIRST_DELAY_S", 0.00001)
    sides = CopySides(*two_clusters, capsys)
    yield sides
    for proxy, cluster in zip((sides.source, sides.destination), two_clusters, strict=True):
        proxy.stop()
        cluster.reset()
