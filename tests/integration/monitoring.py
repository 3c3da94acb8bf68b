"""A Prometheus that scrapes a cluster of real processes, for tests of dashboards. Debian's package has the binary."""

import contextlib
import json
import socket
import subprocess
import threading
import urllib.request
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config

from tests.support.launching import status_of
from tests.support.programs import path_of
from tests.support.waiting import eventually
from trizone.toolkit.local.ports import HOST

RULES = Path(__file__).parents[2] / "deploy" / "prometheus" / "trizone.rules.yml"
SCRAPE_S = 2
TABLE = "orders"


def targets_of(*folders: Path) -> dict[str, list[str]]:
    """Addresses of the metrics of all processes of the clusters in these data folders, by role."""
    found: dict[str, list[str]] = {}
    for folder in folders:
        for process in status_of(folder)["processes"]:
            found.setdefault(process["role"], []).append(process["metrics"])
    return found


def discover(folder: Path, targets: dict[str, list[str]]) -> None:
    """Set the targets of the Prometheus in this folder."""
    for role, addresses in targets.items():
        draft = folder / "draft"
        draft.write_text(json.dumps([{"targets": addresses}]))
        draft.replace(folder / f"{role}.json")


@contextmanager
def scraping(folder: Path, targets: dict[str, list[str]]) -> Iterator[str]:
    """Prometheus's address, while it scrapes these targets and evaluates the rules."""
    folder.mkdir(exist_ok=True)
    discover(folder, targets)
    jobs = [{"job_name": role, "file_sd_configs": [{"files": [f"{role}.json"]}]} for role in targets]
    intervals = {"scrape_interval": f"{SCRAPE_S}s", "evaluation_interval": f"{SCRAPE_S}s"}
    configuration = folder / "prometheus.yml"
    configuration.write_text(json.dumps({"global": intervals, "rule_files": [str(RULES)], "scrape_configs": jobs}))
    arguments = (
        f"--config.file={configuration}",
        f"--storage.tsdb.path={folder}/data",
        "--scrape.discovery-reload-interval=500ms",
    )
    with running_prometheus(*arguments) as address:
        yield address


@contextmanager
def running_prometheus(*arguments: str) -> Iterator[str]:
    """The address of a Prometheus that is ready."""
    address = f"{HOST}:{_free_port()}"
    command = [path_of("prometheus"), *arguments, f"--web.listen-address={address}"]
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        eventually(lambda: _answers(address))
        yield address
    finally:
        process.terminate()
        process.wait(10)


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind((HOST, 0))
        port: int = probe.getsockname()[1]
        return port


def _answers(address: str) -> bool:
    try:
        with urllib.request.urlopen(f"http://{address}/-/ready", timeout=5) as answer:
            return bool(answer.status == 200)
    except OSError:
        return False


def names_known_to(address: str) -> set[str]:
    """The names of all metrics that were scraped; those of histograms also without what Prometheus adds."""
    with urllib.request.urlopen(f"http://{address}/api/v1/label/__name__/values", timeout=10) as answer:
        names = json.load(answer)["data"]
    return {*names, *(name.removesuffix("_bucket") for name in names)}


def client_of(endpoint: str) -> Any:
    """A boto3 client."""
    return boto3.client(
        "dynamodb",
        endpoint_url=endpoint,
        region_name="us-east-1",
        aws_access_key_id="any",
        aws_secret_access_key="any",
        config=Config(retries={"mode": "standard", "total_max_attempts": 5}),
    )


def make_table(client: Any) -> None:
    """TABLE, with everything that metrics tell of: a global index, expiry, items of a transaction."""
    client.create_table(
        TableName=TABLE,
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("pk", "who")],
        KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}],
        GlobalSecondaryIndexes=[
            {
                "IndexName": "by-who",
                "KeySchema": [{"AttributeName": "who", "KeyType": "HASH"}],
                "Projection": {"ProjectionType": "ALL"},
            }
        ],
        StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
        BillingMode="PAY_PER_REQUEST",
    )
    client.get_waiter("table_exists").wait(TableName=TABLE, WaiterConfig={"Delay": 1})
    client.update_time_to_live(TableName=TABLE, TimeToLiveSpecification={"Enabled": True, "AttributeName": "expires"})


@contextmanager
def load(client: Any) -> Iterator[None]:
    """A bit of everything that a table may be asked, until the block ends."""
    stop = threading.Event()
    thread = threading.Thread(target=_ask, args=(client, stop), daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join(20)


def _ask(client: Any, stop: threading.Event) -> None:
    while not stop.wait(0.02):
        key = {"pk": {"S": str(uuid.uuid4())}}
        item = {**key, "who": {"S": "somebody"}, "expires": {"N": "1"}}
        client.put_item(TableName=TABLE, Item=item)
        client.get_item(TableName=TABLE, Key=key, ConsistentRead=True)
        client.query(
            TableName=TABLE,
            IndexName="by-who",
            KeyConditionExpression="who = :who",
            ExpressionAttributeValues={":who": {"S": "somebody"}},
            Limit=5,
        )
        writes = [{"Put": {"TableName": TABLE, "Item": {"pk": {"S": f"{key['pk']['S']}-{part}"}}}} for part in "ab"]
        client.transact_write_items(TransactItems=writes)
        with contextlib.suppress(client.exceptions.ConditionalCheckFailedException):
            client.put_item(TableName=TABLE, Item=item, ConditionExpression="attribute_exists(nothing)")
