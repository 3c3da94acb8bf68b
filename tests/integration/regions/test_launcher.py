"""Regions as processes of their own: `trizone up --regions`."""

import json
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import boto3
import pytest

from tests.integration.regions.calls import add, create, get, is_joined, replicas
from tests.support.launching import Up, called, finished
from tests.support.launching import running as running_up
from tests.support.waiting import eventually

pytestmark = pytest.mark.extended

EAST, WEST = "us-east-1", "eu-west-1"
NAMES = f"{EAST},{WEST}"


@contextmanager
def running(data: Path, region: str) -> Iterator[Up]:
    """One of the regions, by itself; killed at the end if it is still there."""
    up = Up("--regions", NAMES, "--only", region, "--port", "0", "--data", str(data))
    try:
        yield up
    finally:
        if up.process.poll() is None:
            up.process.kill()
            up.process.wait()


def client(endpoint: str, region: str) -> Any:
    return boto3.client(
        "dynamodb",
        endpoint_url=endpoint,
        region_name=region,
        aws_access_key_id="any",
        aws_secret_access_key="any",
    )


@pytest.mark.slow
def test_a_region_that_is_killed_gets_what_it_missed_and_sends_what_it_had(tmp_path: Path) -> None:
    data, name = tmp_path / "data", "orders"
    with ExitStack() as stack:
        ups = {region: stack.enter_context(running(data, region)) for region in (EAST, WEST)}
        east, west = (client(ups[region].endpoint(), region) for region in (EAST, WEST))
        east.create_table(
            TableName=name,
            AttributeDefinitions=[{"AttributeName": "pk", "AttributeType": "S"}],
            KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
            BillingMode="PAY_PER_REQUEST",
        )
        add(east, name, WEST)
        eventually(lambda: is_joined(east, name, WEST) and is_joined(west, name, EAST))
        west.put_item(TableName=name, Item={"pk": {"S": "from west"}})
        ups[WEST].process.kill()
        ups[WEST].process.wait()
        for n in range(20):
            east.put_item(TableName=name, Item={"pk": {"S": f"e{n}"}})
        status = finished("regions", "status", "--json", "--data", str(data))
        assert [each["region"] for each in json.loads(status.stdout)] == [EAST]
        west = client(stack.enter_context(running(data, WEST)).endpoint(), WEST)
        eventually(lambda: all(get(west, name, f"e{n}") for n in range(20)))
        eventually(lambda: get(east, name, "from west"))
        compared = finished("regions", "compare", name, "--data", str(data))
        assert compared.returncode == 0, compared.stderr
        assert f"{EAST} and {WEST} hold the same (21 and 21 items" in compared.stdout
        config = data / EAST / "config" / "replicator.toml"
        asked = finished("regions", "status", "--json", "--config", str(config))
        assert [each["region"] for each in json.loads(asked.stdout)] == [EAST]
        shown = finished("regions", "status", "--data", str(data))
        assert shown.returncode == 0
        assert name in shown.stdout


@pytest.mark.slow
def test_three_distant_regions_share_a_strongly_consistent_table(tmp_path: Path) -> None:
    data, regions = tmp_path / "data", (EAST, WEST, "us-west-2")
    with running_up("--regions", ",".join(regions), "--routers", "1", "--port", "0", "--data", str(data)) as up:
        up.endpoint()
        east, west = (
            client(json.loads((data / each / "run.json").read_text())["endpoint"], each) for each in (EAST, WEST)
        )
        name = create(east)
        east.update_table(
            TableName=name,
            MultiRegionConsistency="STRONG",
            ReplicaUpdates=[{"Create": {"RegionName": WEST}}],
            GlobalTableWitnessUpdates=[{"Create": {"RegionName": regions[2]}}],
        )
        eventually(lambda: replicas(east, name) == {WEST: "ACTIVE"})
        added = finished("fault", "add", "region-latency", "--delay", "0.3", "--data", str(data / EAST))
        assert added.returncode == 0, added.stderr
        began = time.monotonic()
        east.put_item(TableName=name, Item={"pk": {"S": "a"}})
        assert time.monotonic() - began > 0.29  # a busy machine can only make it longer
        assert get(west, name, "a")


@pytest.mark.parametrize(
    ("arguments", "sentence"),
    [
        (("--regions", "us-east-1"), "--regions names at least two regions, each of them once.\n"),
        (("--regions", "us-east-1,us-east-1"), "--regions names at least two regions, each of them once.\n"),
        (("--regions", NAMES, "--only", "x"), "Region x is not among those that --regions names.\n"),
        (("--only", EAST), "--only needs --regions.\n"),
        (("--regions", NAMES, "--region", EAST), "Use either --region or --regions.\n"),
        (("--regions", NAMES, "--tls"), "--tls does not go with --regions.\n"),
    ],
)
def test_invalid_options_get_one_sentence(tmp_path: Path, arguments: tuple[str, ...], sentence: str) -> None:
    ended = called("up", *arguments, "--port", "0", "--data", str(tmp_path / "data"))
    assert ended.returncode == 2
    assert ended.stderr == sentence


def test_status_without_regions_says_so(tmp_path: Path) -> None:
    ended = called("regions", "status", "--data", str(tmp_path))
    assert ended.returncode == 2
    assert ended.stderr == f"There are no regions in {tmp_path}; name their folder with --data.\n"
