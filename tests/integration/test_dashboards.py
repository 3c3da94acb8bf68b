"""Every expression of every dashboard gives data, asked of a Prometheus that scrapes three regions under load."""

import asyncio
import json
import math
import re
import time
from contextlib import closing
from pathlib import Path
from urllib.request import urlopen

import pytest

from tests.integration.cache.client import CallError, Client
from tests.integration.faults.programs import create_table
from tests.integration.monitoring import (
    TABLE,
    client_of,
    load,
    make_table,
    names_known_to,
    scraping,
    targets_of,
)
from tests.support.invoke_server import InvokeServer
from tests.support.launching import finished, running, status_of
from tests.support.programs import needs
from tests.support.waiting import eventually
from tools.dashboards.model import UNKNOWN
from tools.dashboards.viewer import DashboardViewer, PanelSeries
from trizone.faults import Faults
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

ROOT = Path(__file__).parents[2]
DASHBOARDS = sorted((ROOT / "deploy" / "grafana" / "dashboards").glob("*.json"))
PANELS = [panel for path in DASHBOARDS for panel in json.loads(path.read_text())["panels"]]
WAIT_S = 90.0
EAST, WEST, THIRD = REGIONS = ("us-east-1", "eu-west-1", "us-west-2")


def has_data(series: list[PanelSeries]) -> bool:
    return any(not math.isnan(value) and value != UNKNOWN for each in series for value in each.points.values())


def metrics_named_in_the_docs() -> set[str]:
    """Whole names of metrics in docs/running/metrics.md; a histogram is known by its sum."""
    named = re.findall(r"`((?:trizone|process)_[a-z_]+[a-z])(?:`|{)", (ROOT / "docs/running/metrics.md").read_text())
    assert len(named) > 40
    return set(named)


def declared_without_series(data: Path) -> set[str]:
    """Return the names of the metrics that processes declare, but that have series only during a failure."""
    targets, pages = targets_of(data), ""
    for role in ("storagenode", "autoadmin"):
        with urlopen(f"http://{targets[role][0]}/metrics") as page:
            pages += page.read().decode()
    in_trouble = "link_broken|error_position|repair_stalled_seconds|backup_partial_age_seconds|backup_table_age_seconds"
    return set(re.findall(rf"# TYPE (\w+_(?:{in_trouble})) ", pages))


async def fail_a_call_of_the_cache(data: Path) -> None:
    (address,) = (each["address"] for each in status_of(data)["processes"] if each["role"] == "cache")
    with closing(await Client("missing").connect(f"dax://{address}")) as dax, pytest.raises(CallError):
        await dax.get("a")


@pytest.mark.slow
@needs("prometheus")
@pytest.mark.timeout(240)
def test_every_panel_has_data(tmp_path: Path) -> None:
    data = tmp_path / "cluster"
    options = ("--port", "0", "--data", str(data), "--regions", ",".join(REGIONS), "--throttling", "dynamodb")
    options += ("--dax", "--dax-port", "0")
    with InvokeServer() as server, running(*options, "--set", f"lambda_endpoint={server.url}") as up:
        client = client_of(up.endpoint())
        make_table(client)
        backup = finished("cluster", "backup", "--keep=1", "--max-age=26h", f"--data={data / EAST}", timeout=WAIT_S)
        assert backup.returncode == 0, backup
        asyncio.run(fail_a_call_of_the_cache(data / EAST))
        server.functions["idle"] = lambda _: None
        stream = client.describe_table(TableName=TABLE)["Table"]["LatestStreamArn"]
        with closing(RouterClient(parse_endpoint(client.meta.endpoint_url))) as router:
            MappingClient(router).create(EventSourceArn=stream, FunctionName="idle", StartingPosition="LATEST")
        for kind in ("throttle", "conflict"):
            Faults(client.meta.endpoint_url, ("any", "any")).add(kind, next=1)
        with pytest.raises(client.exceptions.TransactionConflictException):
            client.delete_item(TableName=TABLE, Key={"pk": {"S": "a"}})
        Faults(client.meta.endpoint_url, ("any", "any")).add("throttle", operation="Scan")
        client.update_table(TableName=TABLE, ReplicaUpdates=[{"Create": {"RegionName": WEST}}])
        strong = {"MultiRegionConsistency": "STRONG", "GlobalTableWitnessUpdates": [{"Create": {"RegionName": THIRD}}]}
        client.update_table(TableName=create_table(client), ReplicaUpdates=[{"Create": {"RegionName": WEST}}], **strong)
        with scraping(tmp_path, targets_of(data / EAST, data / WEST)) as prometheus, load(client):
            missing = [(panel["title"], target) for panel in PANELS for target in panel.get("targets", ())]

            def viewer() -> DashboardViewer:
                return DashboardViewer(f"http://{prometheus}", time.time(), seconds=0)

            def all_have_data() -> bool:
                while missing and has_data(viewer().series(missing[-1][1])):
                    missing.pop()
                return not missing

            try:
                eventually(all_have_data, timeout=WAIT_S)
            except AssertionError:
                pytest.fail(f"no data for {[each for each in missing if not has_data(viewer().series(each[1]))]}")
            unknown = metrics_named_in_the_docs() - names_known_to(prometheus) - declared_without_series(data / EAST)
            assert not unknown, sorted(unknown)
            for panel in PANELS:
                names = [each.name for target in panel.get("targets", ()) for each in viewer().series(target)]
                assert all(names), panel["title"]
                assert len(set(names)) == len(names), (panel["title"], names)
                assert not [name for name in names if re.search(r"(?<! at )127\.0\.0\.1", name)], panel["title"]
                if panel["title"] == "Requests":
                    assert len(names) < 30
            nodes = next(each for each in PANELS if each["title"] == "Storage nodes" and each["type"] == "stat")
            eventually(lambda: viewer().tiles(nodes) == {f"{each}: 3 of 3": (1, "green") for each in (EAST, WEST)})
