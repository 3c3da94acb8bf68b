"""The examples run as they stand."""

from pathlib import Path

import pytest

from examples import ecommerce, stream_aggregate, two_regions
from tests.integration.regions.linked import Regions
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = pytest.mark.extended


@pytest.mark.rotating
def test_ecommerce(trizone: str, capsys: pytest.CaptureFixture[str]) -> None:
    ecommerce.run(trizone)
    said = capsys.readouterr().out
    assert "WRONG" not in said
    assert said.count("   ok  ") >= 18


@pytest.mark.rotating
def test_stream_aggregate(trizone: str, capsys: pytest.CaptureFixture[str]) -> None:
    totals = stream_aggregate.run(trizone)
    said = capsys.readouterr().out
    assert "WRONG" not in said
    assert totals.records > 100


def test_two_regions(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with Regions(tmp_path, "eu-west-1", "ap-south-1") as regions:
        endpoints = [f"http://{regions.clusters[name].router.address}" for name in regions.names]
        two_regions.run(*endpoints)
        clients = [regions.client(name) for name in regions.names]
        eventually(lambda: not any(client.list_tables()["TableNames"] for client in clients), "no table is left")
    said = capsys.readouterr().out
    assert "WRONG" not in said
    assert said.count("   ok  ") == 5


def test_two_regions_that_are_not_linked_leave_no_table(trizone: str) -> None:
    with Cluster(region="ap-south-1") as other:
        endpoint = other.endpoint
        with pytest.raises(SystemExit, match="gets no replica in us-east-1"):
            two_regions.run(endpoint, trizone)
        eventually(lambda: not other.client().list_tables()["TableNames"], "no table is left")
    for second, problem in ((trizone, "Both endpoints are in"), (endpoint, "No region answers")):
        with pytest.raises(SystemExit, match=problem):
            two_regions.run(trizone, second)
