"""Opens what release edc96e61 stored and compares it with what was written. Then it writes, restarts and reads again.

    CHECKOUT/.venv/bin/python check_large.py CHECKOUT [NAME…]

It has the options of 288832b/check_archives.py, and imports nothing of Trizone.
"""

import argparse
import lzma
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

sys.path.append(str(Path(__file__).resolve().parents[1] / "edb68f94"))

from check_saved import kept, table_differences

# isort: split
import check_stored as stored
from check_stored import HOME, Cluster, Looks, base, item_differences, older, same, scan, shown

MADE_IN, MADE_AT = "/srv/trizone", "127.0.0.1:9770"
WITHOUT_ZONE_A = {
    "auto-admin": "autoadmin",
    f"{HOME}b-1": "storagenode",
    f"{HOME}c-1": "storagenode",
    "router-1": "router",
}
SECRET = b"deflated or not, this text must reach no disk"


# --- the steps after the first start ---


def killed(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """Signatures are still checked without `--auth`, and the loaded stores keep their older items and records."""
    dynamodb = cluster.client(HOME)

    def before_the_load() -> Iterator[str]:
        found = [item for item in scan(dynamodb, "load") if item["id"]["S"].startswith("padding")]
        yield from item_differences(expected["padding"], found, "load")
        load = expected["regions"][HOME]["load"]
        shards = base.read_stream(cluster.client(HOME, "dynamodbstreams"), load["description"]["LatestStreamArn"])
        for shard, records in load["stream"].items():
            yield from base.differing(records, base.plain(shards.get(shard, [])[: len(records)]), f"load: {shard}")

    yield before_the_load
    yield from kept.healthy(cluster, expected)
    yield same("archive verify", {"damage": []}, partial(shown, cluster, "archive verify --read-data"))


def encrypted(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """The cluster finds its keys without an option, and goes on encrypting."""
    yield from kept.healthy(cluster, expected)
    cluster.command("key", "rotate")
    cluster.client(HOME).put_item(TableName="values", Item={"id": {"S": "secret"}, "text": {"S": SECRET.decode()}})

    def revealing() -> Iterator[str]:
        for path in cluster.folder.glob("data/**/*"):
            try:
                if SECRET in path.read_bytes():
                    yield f"{path.relative_to(cluster.folder)} is not encrypted"
            except FileNotFoundError, IsADirectoryError:
                continue

    yield revealing


def two_nodes(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """The two nodes that were killed serve all reads and writes without the third."""
    yield partial(all_differences, cluster, expected)
    yield from rewritten(cluster, expected)


def restore_from(source: str, cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """An empty cluster gets the tables of a backup or a time. What a partial backup lacks comes from an earlier one."""
    dynamodb, tables, missing = cluster.client(HOME), expected[source]["tables"], expected[source].get("missing")
    with stored.started(cluster, "cluster", "restore", *expected[source]["words"]) as process:
        process.wait(300)
    yield same(f"restore ({(cluster.folder / 'command.log').read_text()[-300:]!r})", int(bool(missing)), process.poll)
    yield same("tables", sorted(tables), lambda: dynamodb.list_tables()["TableNames"])
    for name, items in tables.items():
        yield partial(table_differences, dynamodb, name, items)
    yield partial(older.index_differences, dynamodb, "ledger", "by-total")
    if missing:
        dynamodb.restore_table_from_backup(TargetTableName=missing["name"], **missing["parameters"])
        yield partial(older.restore_differences, dynamodb, missing)
    yield from rewritten(cluster, expected)


def strong(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """The steps of release 81e4d903, which end with one region cut off."""
    yield from stored.strong(cluster, expected)
    cluster.command("fault", "clear")
    for table, regions in expected["replicas"].items():
        for region in regions:
            yield partial(table_differences, cluster.client(region), table, scan(cluster.client(regions[1]), table))


def rewritten(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """Every item takes a write, and the indexes follow."""
    dynamodb = cluster.client(HOME)
    for table, index in expected["rewritten"]:
        yield partial(older.index_differences, dynamodb, table, index)
        yield partial(older.rewrite, dynamodb, table)
        yield partial(older.index_differences, dynamodb, table, index)


def all_differences(cluster: Cluster, expected: dict[str, Any]) -> Iterator[str]:
    """Users, tables, items, answers to queries, and stream records."""
    return base.differences(expected, base.read_cluster(cluster, expected))


def remember(cluster: Cluster, expected: dict[str, Any], state: dict[str, Any]) -> Iterator[str]:
    """Note in `state` all that the cluster has now. No table may be changing."""
    state |= base.read_cluster(cluster, expected) | {"undecided": []}
    for tables in state["regions"].values():
        for name, table in tables.items():
            table["description"].pop("RestoreSummary", None)
            table["stream_grows"] = len(state["regions"]) > 1
            if table["description"]["TableStatus"] != "ACTIVE":
                yield f"{name} is not active"


# --- starting ---


def unpack(archive: Path, folder: Path, *, power_cut: bool) -> None:
    """Unpack as if the cluster had always been in this folder. Commits are not synced, so a power cut may tear them."""
    base.unpack(archive, folder, same_boot=True)
    for path in (*folder.glob("data/**/cluster.json"), *folder.glob("data/**/config/*.toml")):
        path.write_text(path.read_text().replace(MADE_IN, str(folder)))
    for node in folder.glob("data/**/nodes/*"):
        (node / "mount").unlink(missing_ok=True)  # without it, a node compares only the boot id
        if power_cut:
            (node / "boot").write_text("another boot")
        for store in node.glob("partitions/*/data.mdb") if power_cut and not (node / "clean").exists() else ():
            with store.open("r+b") as file:
                file.write(bytes(2 * kept.PAGE))


@contextmanager
def without_zone_a(cluster: Cluster, port: int, _: list[str]) -> Iterator[None]:
    """Run all other processes from their stored settings, as on servers, and kill them at the end."""
    if not port:
        with socket.create_server(("127.0.0.1", 0)) as free:
            port = free.getsockname()[1]
    cluster.endpoints[HOME] = f"http://127.0.0.1:{port}"
    with ExitStack() as stack:
        for name, role in WITHOUT_ZONE_A.items():
            settings = cluster.folder / f"{name}.toml"
            stored_text = (cluster.data(HOME) / "config" / settings.name).read_text()
            settings.write_text(stored_text.replace(MADE_AT, f"127.0.0.1:{port}"))
            log = stack.enter_context(settings.with_suffix(".log").open("a"))
            command = [cluster.trizone, role, "--config", settings]
            process = stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log, env=base.environment()))
            stack.callback(process.kill)
        yield None


def check(name: str, options: argparse.Namespace) -> list[str]:
    """The differences of the first step that has any."""
    data, steps = CHECKS[name]
    expected = base.parsed(lzma.decompress((options.data / f"{data}.json.xz").read_bytes()).decode())
    state: dict[str, Any] = {}

    def first() -> Looks:
        yield from steps(cluster, expected)
        yield partial(remember, cluster, expected, state)

    def again() -> Looks:
        yield partial(all_differences, cluster, state)

    def last() -> Looks:
        yield from again()
        yield same("partitions", ["ok"], lambda: [*{each["state"] for each in shown(cluster, "status")["partitions"]}])

    starts = [(without_zone_a, first), (without_zone_a, again)] if steps is two_nodes else [(base.running, first)]
    with tempfile.TemporaryDirectory(prefix="released-") as temporary:
        folder = Path(temporary)
        unpack(options.data / f"{data}.tar.xz", folder, power_cut=name.endswith("power-cut"))
        os.environ["XDG_CONFIG_HOME"] = str(folder / "home")
        regions = stored.REGIONS[: len(expected["regions"])]
        cluster = Cluster(options.checkout.absolute() / ".venv/bin/trizone", folder, regions, expected["secrets"])
        for number, (start, looks) in enumerate([*starts, (base.running, last)], 1):
            arguments = expected.get("again", expected["arguments"]) if number > 1 else expected["arguments"]
            with start(cluster, options.port, arguments) as process:
                try:
                    found = next(filter(None, (older.settled(look, options.settle) for look in looks())), [])
                except (BotoCoreError, ClientError) as error:
                    found = [str(error)]
                except subprocess.CalledProcessError as error:
                    found = [f"trizone {error.cmd[1]} {error.cmd[2]}: {(error.stdout + error.stderr).strip()}"]
            if process and process.returncode:
                found.append(f"trizone up ended with exit code {process.returncode}")
            if found:
                return [f"start {number}: {line}" for line in found]
    return []


CHECKS = {
    "killed": ("killed", killed),
    "power-cut": ("killed", killed),
    "encrypted": ("encrypted", encrypted),
    "zone-away": ("zone-away", kept.healthy),
    "two-nodes": ("zone-away", two_nodes),
    "two-nodes-power-cut": ("zone-away", two_nodes),
    "archive-backup": ("archive", partial(restore_from, "second")),
    "archive-partial": ("archive", partial(restore_from, "partial")),
    "archive-time": ("archive", partial(restore_from, "time")),
    "strong": ("strong", strong),
}

if __name__ == "__main__":
    older.check, older.NAMES, older.__file__, older.__doc__ = check, tuple(CHECKS), __file__, __doc__
    sys.exit(older.main())
