"""Opens what release 288832b stored, and compares it with what was written.

    CHECKOUT/.venv/bin/python check_archives.py CHECKOUT [NAME…]

CHECKOUT is a folder with Trizone's sources and a ready .venv. Exits with 1 if anything differs. Needs boto3.
"""

import argparse
import json
import lzma
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

sys.path.append(str(Path(__file__).resolve().parents[1] / "49acb17"))

import check_data as base
from check_data import Cluster, differing, plain, text

NAMES = ("split", "mid-split", "prepares", "regions", "cluster-backup", "cluster-latest", "exports")
HOME = "us-east-1"
MARGIN_SECONDS = 3600
"""An expectation is skipped from this long before it expires."""


def answer(cluster: Cluster, question: dict[str, Any]) -> Any:
    """The answer to an API call, or the facts of a command. Lists that may grow are keyed by id."""
    if "operation" in question:
        client = cluster.client(HOME, question["service"])
        found = getattr(client, question["operation"])(**question["parameters"])
        del found["ResponseMetadata"]
        if question["operation"] == "describe_stream":
            shards = found["StreamDescription"]["Shards"]
            return {shard["ShardId"]: {"ParentShardId": None, **shard} for shard in shards}
        return plain(found)
    if question["command"] == "throttling":  # it has no --json
        lines = [
            line.translate(str.maketrans(":.,", "   ")).split() for line in cluster.command("throttling").splitlines()
        ]
        return {words: any(set(words.split()) <= set(line) for line in lines) for words in question["words"]}
    shown = json.loads(cluster.command(question["command"], "--json"))
    if question["command"] == "jobs":
        return {job["id"]: {name: job[name] for name in ("kind", "state", "started", "ended")} for job in shown}
    return {
        str(each["partition"]): {name: each[name] for name in ("table", "keys", "parent")}
        for each in shown["partitions"]
    }


def scan(dynamodb: Any, table: str, index: str = "") -> list[Any]:
    """All items of a table or global index."""
    options = {"IndexName": index} if index else {"ConsistentRead": True}
    pages = dynamodb.get_paginator("scan").paginate(TableName=table, **options)
    return sorted((plain(item) for page in pages for item in page["Items"]), key=text)


def item_differences(expected: list[Any], found: list[Any], where: str) -> Iterator[str]:
    """Items that are missing, unexpected or listed twice."""
    wanted, there = set(map(text, expected)), set(map(text, found))
    yield from (f"{where}: missing {item[:300]}" for item in sorted(wanted - there))
    yield from (f"{where}: unexpected {item[:300]}" for item in sorted(there - wanted))
    if len(there) < len(found):
        yield f"{where}: {len(found) - len(there)} items are listed twice"


def stored_differences(cluster: Cluster, expected: dict[str, Any]) -> Iterator[str]:
    """Tables, users and records."""
    if running := [job["id"] for job in json.loads(cluster.command("jobs", "--json")) if job["state"] == "RUNNING"]:
        yield f"jobs still run: {running}"
        return
    yield from base.differences(expected, base.read_cluster(cluster, expected))
    for each in expected["answers"]:
        yield from differing(each["answer"], answer(cluster, each), each["name"], additions=True)


def restore_differences(dynamodb: Any, restore: dict[str, Any]) -> Iterator[str]:
    """A restored table."""
    yield from item_differences(restore["items"], scan(dynamodb, restore["name"]), restore["name"])


def rewrite(dynamodb: Any, table: str) -> Iterator[str]:
    """Change every item in transactions, which fails if an old transaction still locks one."""
    items = [item | {"reopened": {"BOOL": True}} for item in scan(dynamodb, table)]
    for start in range(0, len(items), 50):
        puts = [{"Put": {"TableName": table, "Item": item}} for item in items[start : start + 50]]
        dynamodb.transact_write_items(TransactItems=puts)
    yield from item_differences(items, scan(dynamodb, table), f"{table} after new writes")


def index_differences(dynamodb: Any, table: str, index: str) -> Iterator[str]:
    """An index that projects all of every item must equal its table."""
    yield from item_differences(scan(dynamodb, table), scan(dynamodb, table, index), f"{table}/{index}")


def settled(look: Callable[[], Iterator[str]], seconds: float) -> list[str]:
    """The differences that remain after this long."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            found = list(look())
        except (BotoCoreError, ClientError) as error:
            found = [str(error)]
        except subprocess.CalledProcessError as error:
            found = [f"trizone {error.cmd[1]}: {error.stderr.strip()}"]
        if not found or time.monotonic() > deadline:
            return found
        time.sleep(0.25)


def run_commands(cluster: Cluster, commands: list[list[str]]) -> None:
    """Restore or import; "{folder}" stands for the unpacked archive."""
    for command in commands:
        cluster.command(*(word.replace("{folder}", str(cluster.folder)) for word in command))


def looks(cluster: Cluster, expected: dict[str, Any]) -> Iterator[Callable[[], Iterator[str]]]:
    """The steps of a check: read, restore, and write again."""
    run_commands(cluster, expected["commands"])
    yield partial(stored_differences, cluster, expected)
    dynamodb = cluster.client(HOME)
    for restore in expected["restores"]:
        getattr(dynamodb, restore["operation"])(TargetTableName=restore["name"], **restore["parameters"])
        yield partial(restore_differences, dynamodb, restore)
    for table, index in expected["rewritten"]:
        yield partial(index_differences, dynamodb, table, index)
        yield partial(rewrite, dynamodb, table)
        yield partial(index_differences, dynamodb, table, index)


def check(name: str, options: argparse.Namespace) -> list[str]:
    """The differences of the first step that has any."""
    expected = base.parsed(lzma.decompress((options.data / f"{name}.json.xz").read_bytes()).decode())
    for part in ("answers", "restores"):
        for each in [each for each in expected[part] if 0 < each["expires"] < time.time() + MARGIN_SECONDS]:
            print(f"{name}: skipped, because it has expired by design: {each['name']}")
            expected[part].remove(each)
    with tempfile.TemporaryDirectory(prefix="released-") as temporary:
        folder = Path(temporary)
        base.unpack(options.data / f"{expected['archive']}.tar.xz", folder, same_boot=options.same_boot)
        if options.same_boot:  # without this marker, nodes compare only the boot id
            for marker in folder.glob("data/**/nodes/*/mount"):
                marker.unlink()
        regions = sorted(expected["regions"], key=lambda region: region != HOME)
        cluster = Cluster(options.checkout.absolute() / ".venv/bin/trizone", folder, regions, expected["secrets"])
        with base.running(cluster, options.port, expected["arguments"]) as process:
            try:
                found = next(filter(None, (settled(look, options.settle) for look in looks(cluster, expected))), [])
            except ClientError as error:
                found = [str(error)]
            except subprocess.CalledProcessError as error:
                found = [f"trizone {error.cmd[1]} {error.cmd[2]}: {(error.stdout + error.stderr).strip()}"]
        if process.returncode:
            found.append(f"trizone up ended with exit code {process.returncode}")
        return found


def main() -> int:
    """Run the checks; the exit code."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("checkout", type=Path, help="sources with a ready .venv")
    parser.add_argument("names", nargs="*", default=NAMES, metavar="NAME", help=f"{', '.join(NAMES)} (all)")
    parser.add_argument("--port", type=int, default=0, help="of the endpoint; the next one is used, too (a free one)")
    parser.add_argument("--same-boot", action="store_true", help="as after a crash of the processes, not a reboot")
    parser.add_argument("--settle", type=float, default=180, help="seconds before a difference counts (180)")
    parser.add_argument("--data", type=Path, default=Path(__file__).with_name("data"), help="the archives' folder")
    options = parser.parse_args()
    failed = False
    for name in options.names:
        found = check(name, options)
        for line in found[: base.SHOWN]:
            print(line)
        print(f"{name}: {f'{len(found)} differences' if found else 'everything is there'}", flush=True)
        failed |= bool(found)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
