"""Uses a running cluster, and reads its JSON members, metrics, health checks and operations."""

import json
import re
import tarfile
import urllib.error
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from functools import cache, partial
from typing import Any

from botocore.exceptions import ClientError

from tests.released.interfaces import NULL, run_command, stored
from tests.support.waiting import eventually

Cluster, shown = stored.Cluster, stored.shown
HOME, AWAY, WITNESS = stored.REGIONS
KEYS = [{"AttributeName": "id", "KeyType": "HASH"}]
SCHEMA = {"KeySchema": KEYS, "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}]}
ITEM = {"id": {"S": "1"}}
TIMEOUT_S = 120


def use(cluster: Cluster) -> dict[str, Any]:
    """Give every list and metric an entry. Returns the JSON of the commands that run only once."""
    dynamodb = cluster.client(HOME)
    found = {
        f"stack {each}": json.loads(cluster.command("stack", each, *stored.DEPLOY[2:])) for each in ("plan", "deploy")
    }
    carts, recovery = found["stack deploy"]["tables"]["Carts"], {"PointInTimeRecoveryEnabled": True}
    dynamodb.update_continuous_backups(TableName=carts, PointInTimeRecoverySpecification=recovery)
    dynamodb.put_item(TableName=carts, Item={"id": {"S": "poison"}})
    _create_tables(dynamodb)
    if len(cluster.regions) > 1:
        _replicate(dynamodb)
    for number in range(30):
        dynamodb.put_item(TableName="things", Item={"id": {"S": f"{number}"}})
    with suppress(dynamodb.exceptions.ConditionalCheckFailedException):
        dynamodb.put_item(TableName="things", Item=ITEM, ConditionExpression="attribute_not_exists(id)")
    with stored.started(cluster, "requests", "--json", "--table", "strong"):
        log = cluster.folder / "command.log"
        eventually(
            lambda: dynamodb.put_item(TableName="strong", Item=ITEM) and log.read_text().count("}\n"),
            timeout=TIMEOUT_S,
        )
        found["requests"] = json.loads(re.findall(r"\{.*\}", log.read_text())[0])
    found["trigger failures"] = eventually(lambda: shown(cluster, f"trigger failures {carts}"), timeout=TIMEOUT_S)
    found["user create"] = json.loads(
        cluster.command("user", "create", "one", "--key-file", cluster.folder / "key", "--json")
    )
    cluster.command("partition", "split", "things")
    dynamodb.create_backup(TableName="things", BackupName="first")
    cluster.command("cluster", "upgrade", "hold")
    cluster.command("cluster", "backup", "--keep", "1", "--max-age", "1s")
    cluster.command("fault", "add", "slow", "--delay", "1", "--operation", "DeleteItem", "--table", "things")
    for kind in ("throttle", "conflict"):
        cluster.command("fault", "add", kind, "--table", "things", "--next", "1")
    cluster.command("table", "throttle", "narrow", "on")
    return found


def _create_tables(dynamodb: Any) -> None:
    create = partial(dynamodb.create_table, **SCHEMA)
    index = {"IndexName": "again", "KeySchema": KEYS, "Projection": {"ProjectionType": "ALL"}}
    create(TableName="things", BillingMode="PAY_PER_REQUEST", GlobalSecondaryIndexes=[index])
    create(TableName="strong", BillingMode="PAY_PER_REQUEST")
    create(TableName="narrow", ProvisionedThroughput={"ReadCapacityUnits": 1, "WriteCapacityUnits": 1})
    _wait_for_tables(dynamodb)


def _replicate(dynamodb: Any) -> None:
    replica, witness = ([{"Create": {"RegionName": name}}] for name in (AWAY, WITNESS))
    dynamodb.update_table(TableName="things", ReplicaUpdates=replica)
    dynamodb.update_table(
        TableName="strong", MultiRegionConsistency="STRONG", ReplicaUpdates=replica, GlobalTableWitnessUpdates=witness
    )
    _wait_for_tables(dynamodb)


def _wait_for_tables(dynamodb: Any) -> None:
    for name in ("things", "strong", "narrow"):
        eventually(lambda name=name: "ATING" not in str(dynamodb.describe_table(TableName=name)), timeout=TIMEOUT_S)


def heat(cluster: Cluster) -> None:
    """Make a key hot, and have requests throttled."""
    dynamodb = cluster.client(HOME)
    for table in ("things", "narrow") * 40:
        with suppress(ClientError):
            dynamodb.put_item(TableName=table, Item=ITEM | {"v": {"S": "v" * 10_000}})
            dynamodb.get_item(TableName=table, Key=ITEM, ConsistentRead=True)


def reader(cluster: Cluster, answers: dict[str, Any]) -> Callable[[str, str, Any], Any]:
    """A function that reads one entry of a section, in its recorded form. `answers` is the result of `use`."""
    ask = cache(lambda name: answers.get(name) or answer(cluster, name))
    ask("table hot things")  # first, because its requests also give the metrics their entries
    status = ask("status")
    addresses = {each["role"]: each["metrics"] for each in status["processes"]}

    def read(section: str, name: str, expected: Any) -> Any:
        match section:
            case "JSON" if name == "audit values":
                return members([ask("audit records of support-bundle")])
            case "JSON":
                return members([ask(name)])
            case "metrics":
                return metrics(status, name)
            case "operations":
                return operations(cluster, name)
            case "health checks":
                return [path for path in expected if get(addresses[name], path)[0] in (200, 503)]

    return read


def answer(cluster: Cluster, name: str) -> Any:
    """The JSON of a command or route."""
    if name.startswith("GET "):
        return json.loads(sent(cluster, "lambda", name[4:].replace("UUID", shown(cluster, "trigger list")[0]["UUID"])))
    if name == "regions compare":  # it exits with 1, because one region lacks the table
        return json.loads(run_command(*name.split(), "things", "--json", "--data", cluster.folder / "data").stdout)
    if name.startswith(("status --check", "node can-stop")):  # their exit codes are verdicts
        return json.loads(run_command(*name.split(), "--json", "--data", cluster.data(HOME)).stdout)
    if name == "scheduled_backup of status":
        return shown(cluster, "status").get("scheduled_backup")
    if name == "certs list":
        return _certificates(cluster)
    if name == "requests --recent":
        return _failed_request(cluster)
    if name == "audit records of support-bundle":
        return _audit_records(cluster)
    if name == "table hot things":
        heat(cluster)
    found = shown(cluster, name)
    return [job | {"parts": {}} for job in found] if name == "jobs" else found  # parts are keyed by partition


def _failed_request(cluster: Cluster) -> Any:
    with suppress(ClientError):
        cluster.client(HOME).delete_table(TableName="missing")
    return json.loads(cluster.command("requests", "--recent", "--json", "--table", "missing").splitlines()[-1])


def _certificates(cluster: Cluster) -> Any:
    folder = ("--directory", cluster.folder / "certs")
    run_command("certs", "init", "--cluster-id", "test", *folder)
    run_command("certs", "issue", "https", "--host", "db.example.com", *folder)
    return json.loads(run_command("certs", "list", "--json", *folder).stdout)


def _audit_records(cluster: Cluster) -> list[Any]:
    file = cluster.folder / "bundle.tar.gz"
    file.unlink(missing_ok=True)
    cluster.command("support-bundle", "--output", file)
    with tarfile.open(file) as bundle:
        audit = next(each for each in bundle if each.name.endswith("/audit.json"))
        return [record for records in json.load(bundle.extractfile(audit)).values() for record in records]


def members(values: list[Any]) -> Any:
    """The members that any of these JSON values has, at every depth, with their types."""
    values = [each for each in values if each is not None]
    if values and isinstance(values[0], dict):
        return {name: members([each.get(name) for each in values]) for name in set().union(*values)}
    if values and isinstance(values[0], list):
        elements = [element for each in values for element in each]
        return {"list of": members(elements) if elements else {}}
    return NULL if not values else "number" if type(values[0]) in (int, float) else type(values[0]).__name__


def operations(cluster: Cluster, service: str) -> list[str]:
    """The AWS operations that the router knows. Each gets an empty request."""
    model, found = cluster.client(HOME, service).meta.service_model, []
    for name in model.operation_names:
        body, headers = f"Action={name}&Version={model.api_version}", {}
        if prefix := model.metadata.get("targetPrefix"):
            body, headers = (
                "{}",
                {
                    "X-Amz-Target": f"{prefix}.{name}",
                    "Content-Type": f"application/x-amz-json-{model.metadata['jsonVersion']}",
                },
            )
        if not re.search(
            "UnknownOperation|InvalidAction", sent(cluster, model.signing_name, "/", body.encode(), headers)
        ):
            found.append(name)
    return found


def sent(cluster: Cluster, service: str, path: str, body: bytes | None = None, headers: Any = ()) -> str:
    """The router's answer, also to a failed request."""
    signed = f"AWS4-HMAC-SHA256 Credential=any/20260101/{HOME}/{service}/aws4_request, SignedHeaders=host, Signature=0"
    request = urllib.request.Request(
        cluster.endpoints[HOME] + path,
        body,
        dict(headers) | {"Authorization": signed, "X-Amz-Date": "20260101T000000Z"},
    )
    try:
        return urllib.request.urlopen(request, timeout=60).read().decode()
    except urllib.error.HTTPError as error:
        return error.read().decode()


def metrics(status: Any, role: str) -> dict[str, list[str]]:
    """Names of the cluster's own metrics with their labels, of all processes of a role."""
    found: dict[str, set[str]] = {}
    for process in status["processes"]:
        if process["role"] == role:
            for line in get(process["metrics"], "/metrics")[1].splitlines():
                if sample := re.match(r"(trizone_\w+?)(?:_created)?(?:\{(.*)\})? ", line):
                    found.setdefault(sample[1], set()).update(re.findall(r'(\w+)="', sample[2] or ""))
    return {name: sorted(labels) for name, labels in sorted(found.items())}


def get(address: str, path: str) -> tuple[int, str]:
    try:
        with urllib.request.urlopen(f"http://{address}{path}", timeout=60) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, ""
