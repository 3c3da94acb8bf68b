"""Loads the tables once, into an image of each node's volume. Every measured cluster starts from these images."""

import shutil
import sys
import tempfile
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import orjson
import uvloop

from bench.harness import load, requests
from bench.harness.calls import call, prepare
from bench.harness.server import settle
from bench.latency.clients import KEYS
from bench.latency.clients import TABLE as SMALL
from bench.servers.cluster import ADMIN, ENDPOINT, NODES, ServerCluster
from bench.servers.links import one_site
from bench.servers.loads import is_processed
from bench.servers.tables import BATCH_ITEMS, INDEXED, INDEXED_MEMBERS, LARGE, TableItems
from bench.servers.volumes import new_image

SMALL_ITEMS = 100
CONNECTIONS = 64
INDEXED_COPIES = 3
"""An indexed item is in the table, the global index and the stream."""
IMAGE_FACTOR, VOLUME_FACTOR, VOLUME_BYTES_MIN = 5, 20, 4 << 30
"""For each byte of items, a loaded image takes up to so many on the disk, and has room for so many."""
SEGMENT_MIB_MAX = 64
ITEMS_BYTES_MIN = 2_000_000
"""Less would not fill a segment of the log, so it would not be trimmed."""


@dataclass(frozen=True)
class Dataset:
    """The sizes of the tables, and the folder in which their data has a folder of its own.

    `loader` tells apart the data of the same sizes that different checkouts have loaded.
    """

    parent: Path
    items: int
    indexed_items: int
    item_bytes: int
    loader: str = ""

    @property
    def folder(self) -> Path:
        return self.parent / f"{self.items}+{self.indexed_items}x{self.item_bytes}{self.loader and '-'}{self.loader}"

    @property
    def size_bytes(self) -> int:
        return (self.items + INDEXED_COPIES * self.indexed_items) * self.item_bytes

    @property
    def images_bytes(self) -> int:
        """An upper estimate of the disk space of all images."""
        return len(NODES) * IMAGE_FACTOR * self.size_bytes

    @property
    def segment_bytes(self) -> int:
        """The default size of the log's segments, or less if the large table would not fill two."""
        return max(1, min(self.items * self.item_bytes // 2 >> 20, SEGMENT_MIB_MAX)) << 20

    def table(self, name: str, seed: str = "") -> TableItems:
        counts = {SMALL: SMALL_ITEMS, LARGE: self.items, INDEXED: self.indexed_items}
        return TableItems(name, counts[name], self.item_bytes, seed)

    def copy_shared_files(self, folder: Path) -> None:
        """Copy the data that is on no node's volume."""
        for name in (ADMIN, "archive"):
            shutil.copytree(self.folder / name, folder / name)

    def create(self, source: Path) -> None:
        """Load the tables with this checkout. The folder appears only once it is complete."""
        self.parent.mkdir(parents=True, exist_ok=True)
        if shutil.disk_usage(self.parent).free < self.images_bytes:
            sys.exit(f"The data needs {self.images_bytes / 1e9:.0f} GB in {self.parent}: set --keep to another folder.")
        with tempfile.TemporaryDirectory(prefix="loading-", dir=self.parent) as name:
            folder = Path(name, "data")
            (folder / "archive").mkdir(parents=True)
            with ExitStack() as stack:
                size_bytes = VOLUME_BYTES_MIN + VOLUME_FACTOR * self.size_bytes
                for node in NODES:
                    stack.enter_context(new_image(folder / f"{node}.image", size_bytes, folder / node))
                self._load(ServerCluster(folder, source, stack.enter_context(one_site())))
            folder.rename(self.folder)

    def _load(self, cluster: ServerCluster) -> None:
        """Fill the tables, and leave the nodes as they are at rest: with a short log."""
        segment_bytes = self.segment_bytes
        settings = {"log_segment_bytes": segment_bytes, "log_keep_seconds": 1}
        with cluster.running(settings):
            prepare(ENDPOINT, SMALL)
            _fill(self.table(SMALL))
            for number in range(KEYS):  # those of the light clients
                call(ENDPOINT, "PutItem", {"TableName": SMALL, "Item": requests.key_of(number)})
            if self.indexed_items:
                prepare(ENDPOINT, INDEXED, **INDEXED_MEMBERS)
                expiry = {"Enabled": True, "AttributeName": "expires"}
                call(ENDPOINT, "UpdateTimeToLive", {"TableName": INDEXED, "TimeToLiveSpecification": expiry})
                _fill(self.table(INDEXED))
            prepare(ENDPOINT, LARGE)
            _fill(self.table(LARGE))
            first_positions = f'replica_first_position{{.*table="{LARGE}"}}'
            cluster.wait_until(lambda: min(cluster.metric(first_positions)) > 1, "the logs to be trimmed")
            settle(cluster.node_pids)
            cluster.stop()


def _fill(table: TableItems) -> None:
    """Put all items in random order, which scatters a store's pages as long use does."""
    began = time.monotonic()
    sizes = (min(BATCH_ITEMS, table.count - done) for done in range(0, table.count, BATCH_ITEMS))
    bodies = (table.batch(table.next_numbers(size)) for size in sizes)
    batches = (requests.http_request(ENDPOINT, "BatchWriteItem", body) for body in bodies)
    unprocessed = []

    def accept(content: bytes) -> bool:
        if not is_processed(answer := orjson.loads(content)):
            unprocessed.append(answer["UnprocessedItems"])
        return True

    if errors := uvloop.run(load.run(ENDPOINT, lambda: next(batches, None), CONNECTIONS, accept)).errors:
        sys.exit(f"{errors} batches failed while the table {table.name} was loaded.")
    for items in unprocessed:
        left = items
        while left:
            left = call(ENDPOINT, "BatchWriteItem", {"RequestItems": left}).get("UnprocessedItems")
    print(f"loaded {table.count:,} items into {table.name} in {time.monotonic() - began:.0f} s", flush=True)
