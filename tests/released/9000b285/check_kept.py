"""Opens what release 9000b285 stored, compares it with what was written, and goes on working with it.

    CHECKOUT/.venv/bin/python check_kept.py CHECKOUT [NAME…]

It has the options of 288832b/check_archives.py.
"""

import argparse
import json
import shutil
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import ThreadingHTTPServer
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "81e4d903"))

import check_stored as stored
from check_stored import DEPLOY, HOME, Cluster, Looks, base, item_differences, older, same, scan, shown, started

HERE = Path(__file__).resolve().parent
PORT = 9730
"""The undo files and checkpoints of `stopped` name it, and the next one."""
BLOG = ("stack", "deploy", HERE / "project", "--sam-env", "live", "--json")
BACKFILL = ("table", "backfill", "members", "--set-json", "n=-1", "--segments", "2", "--undo-file", "half.undo.jsonl")
COPY = ("table", "copy", "copied", "--from", f"http://127.0.0.1:{PORT + 1}")
SOURCE = [{"id": {"S": str(number)}, "kind": {"S": "k"}} for number in range(100)]
SOURCE_TABLE = {
    "TableName": "copied",
    "TableId": "source",
    "TableStatus": "ACTIVE",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("id", "kind")],
    "BillingModeSummary": {"BillingMode": "PAY_PER_REQUEST"},
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "of-kind",
            "KeySchema": [{"AttributeName": "kind", "KeyType": "HASH"}, {"AttributeName": "id", "KeyType": "RANGE"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}
FAST = ("--write-units", "1000")
OLDER_NODE = f"{HOME}c-1"
PAGE = 4096


class Source(stored.Receiver):
    """Stands in for another server with the items of `SOURCE`. One reply suits all operations."""

    def do_POST(self) -> None:  # noqa: N802 - the name that http.server calls
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        start = int(request["ExclusiveStartKey"]["id"]["S"]) + 1 if "ExclusiveStartKey" in request else 0
        items = SOURCE[start : start + 5]
        page = {
            "Items": items,
            "Count": len(items),
            "ScannedCount": len(items),
            "ConsumedCapacity": {"CapacityUnits": 1},
        }
        page |= {"LastEvaluatedKey": {"id": items[-1]["id"]}} if items else {}
        others = {"TableNames": ["copied"], "Tags": [], "TimeToLiveDescription": {"TimeToLiveStatus": "DISABLED"}}
        reply = json.dumps({"Table": SOURCE_TABLE, **page, **others}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(reply)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(reply)


@contextmanager
def source() -> Iterator[None]:
    """Serve the source of the copy."""
    with ThreadingHTTPServer(("127.0.0.1", PORT + 1), Source) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def finished(cluster: Cluster, *words: str) -> Any:
    """Run a command in the cluster's folder. The look expects exit code 0."""
    with started(cluster, *words) as process:
        process.wait(180)
    return same(f"{words[1]} ({(cluster.folder / 'command.log').read_text()[-200:]!r})", 0, process.poll)


def stacks(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """The stacks still own their tables, and the mapping delivers."""
    dynamodb, functions = cluster.client(HOME), cluster.client(HOME, "lambda")
    for words, stack in zip((DEPLOY, BLOG), expected["stacks"], strict=True):
        yield same("the same template again", stack, partial(json.loads, cluster.command(*words)))
    mappings = functions.list_event_source_mappings()["EventSourceMappings"]
    yield same("mappings", [{"State": expected["mapping"], "MaximumRetryAttempts": 0}], lambda: mappings)
    functions.update_event_source_mapping(UUID=mappings[0]["UUID"], Enabled=True)
    dynamodb.put_item(TableName=expected["stacks"][0]["tables"]["Carts"], Item=(item := {"id": {"S": "new"}}))
    yield partial(stored.delivered, "count", [item])
    cluster.command("stack", "delete", "blog", "--delete-items")
    owned = set(expected["stacks"][1]["tables"].values())
    yield same("the deleted stack's tables", [], lambda: [*owned.intersection(dynamodb.list_tables()["TableNames"])])


def healthy(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """All data is there and takes writes, and every partition gets three full replicas that work."""
    yield from older.looks(cluster, expected)
    yield same("partitions", ["ok"], lambda: [*{each["state"] for each in shown(cluster, "status")["partitions"]}])


def restored(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """Tables and stacks."""
    yield from healthy(cluster, expected)
    yield from stacks(cluster, expected)


def stopped(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """Half a copy and half a backfill resume, and both backfills are undone."""
    yield from restored(cluster, expected)
    dynamodb = cluster.client(HOME)
    with source():
        yield finished(cluster, *COPY)
    yield lambda: item_differences(expected["copied"], scan(dynamodb, "copied", "of-kind"), "the resumed copy's index")
    yield finished(cluster, *BACKFILL, "--overwrite", *FAST)
    yield same("the resumed backfill", ["-1"], lambda: [*{item["n"]["N"] for item in scan(dynamodb, "members")}])
    for file in ("half.undo.jsonl", "whole.undo.jsonl"):
        yield finished(cluster, "table", "undo-backfill", "members", file, *FAST)
    yield lambda: item_differences(expected["undone"], scan(dynamodb, "members"), "after the undo")


def older_node(cluster: Cluster, expected: dict[str, Any]) -> Looks:
    """Only the counts of flushes that the other processes have stored can show that this node has forgotten."""
    yield same(
        "the problems of the status",
        [OLDER_NODE],
        lambda: [each["node"] for each in shown(cluster, "status").get("problems", []) if each["state"] == "stopped"],
    )
    yield from older.looks(cluster, expected)


def unpack(name: str, archive: Path, folder: Path, *, same_boot: bool) -> None:
    """Unpack, and bring the files into the state of this check."""
    UNPACK(archive, folder, same_boot=same_boot)
    nodes = folder / "data/nodes"
    if name == "older-node":
        shutil.rmtree(nodes / OLDER_NODE)
        (folder / "older").rename(nodes / OLDER_NODE)
    if name == "cluster-backup":  # as if the stacks had been deleted since: the backup must hold them itself
        shutil.rmtree(next(folder.glob("archive/clusters/*/stacks")))
    if name in ("power-cut", "snapshots"):  # commits are not synced, so a power cut may tear both meta pages
        for node in nodes.iterdir():
            (node / "boot").write_text("another boot")
            (node / "clean").unlink(missing_ok=True)
        for store in nodes.glob("*/partitions/*/data.mdb"):
            with store.open("r+b") as file:
                file.write(bytes(2 * PAGE))
        records = sorted(nodes.glob("*/partitions/*/checkpoint"))
        for record in records if name == "snapshots" else [each for each in records if f"{HOME}b" in str(each)]:
            record.unlink()


def check(name: str, options: argparse.Namespace) -> list[str]:
    """The check of the release before, with this one's data and steps."""
    data, stored.CHECKS[data] = CHECKS[name]
    base.unpack = partial(unpack, name)
    own = {"same_boot": name == "killed", "port": PORT if name == "stopped" else options.port}
    return stored.check(data, argparse.Namespace(**vars(options) | own))


UNPACK = base.unpack
CHECKS = {
    "stopped": ("stopped", stopped),
    "older-node": ("stopped", older_node),
    "snapshots": ("stopped", healthy),
    "killed": ("killed", healthy),
    "power-cut": ("killed", healthy),
    "cluster-backup": ("cluster-backup", restored),
}

if __name__ == "__main__":
    older.check, older.NAMES, older.__file__, older.__doc__ = check, tuple(CHECKS), __file__, __doc__
    sys.exit(older.main())
