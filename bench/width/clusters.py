"""Starts the clusters on which the cases run, and creates and fills their tables."""

import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from enum import Enum, auto
from functools import partial
from itertools import batched, count
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from bench.harness.calls import call, prepare
from bench.harness.modes import deployed_cluster
from bench.harness.server import cpu_seconds, started_cluster
from bench.width.shapes import Item

REGIONS = ("us-east-1", "us-east-2", "us-west-2")
BATCH_ITEMS = 25
IDLE_SAMPLE_S = 1.0
POLL_S = 0.2
WAIT_S = 180.0


class CaseError(Exception):
    """A request, command or job of a case has failed."""


class Setup(Enum):
    """How a cluster is started. `MANY_TABLES` has the defaults too, and keeps its tables away from the other cases."""

    DEFAULT = auto()
    MANY_TABLES = auto()
    DEPLOYED = auto()
    ENCRYPTED = auto()
    DAX = auto()
    REGIONS = auto()


def wait_until(is_done: Callable[[], object], awaited: str) -> None:
    """Poll a condition. Raises CaseError if it stays false."""
    deadline = time.monotonic() + WAIT_S
    while not is_done():
        if time.monotonic() > deadline:
            raise CaseError(f"Waited {WAIT_S:.0f} s in vain for {awaited}.")
        time.sleep(POLL_S)


class RunningCluster:
    """A running cluster of the version in the folder `source`."""

    def __init__(self, source: Path, endpoint: str, pids: list[int], data: Path) -> None:
        self.source, self.endpoint, self.pids, self.data = source, endpoint.rstrip("/"), pids, data
        self._numbers = count()
        self._tables: dict[str, str] = {}
        self._idle_cores: float | None = None

    def call(self, operation: str, **body: Any) -> dict[str, Any]:
        """Send one request, and return its answer. Raises HTTPError."""
        return call(self.endpoint, operation, body)

    def describe(self, table: str) -> Any:
        """Return a table's description."""
        return self.call("DescribeTable", TableName=table)["Table"]

    def new_name(self) -> str:
        """Return a name that nothing in this cluster has."""
        return f"name{next(self._numbers)}"

    def new_table(self, items: Iterable[Item] = (), **members: Any) -> str:
        """Create and fill a table, and return its name. The `members` are those of CreateTable."""
        name = self.new_name()
        prepare(self.endpoint, name, **members)
        self.fill(name, items)
        self._idle_cores = None
        return name

    def delete_table(self, name: str) -> None:
        """Delete a table."""
        self.call("DeleteTable", TableName=name)
        self._idle_cores = None

    def kept_table(self, label: str, create: Callable[[], str]) -> str:
        """Return the table with this label, which the first call creates."""
        if label not in self._tables:
            self._tables[label] = create()
        return self._tables[label]

    def shared_table(self, items: Iterable[Item] = ()) -> str:
        """Put the items into the table without features that most cases share, and return its name."""
        name = self.kept_table("shared", self.new_table)
        self.fill(name, items)
        return name

    def fill(self, table: str, items: Iterable[Item]) -> None:
        """Put the items in batches."""
        for batch in batched(items, BATCH_ITEMS, strict=False):
            left = {table: puts_of(batch)}
            while left:
                left = self.call("BatchWriteItem", RequestItems=left)["UnprocessedItems"]

    def idle_cores(self) -> float:
        """Return the CPU that the cluster takes at rest. It is measured again whenever its tables have changed."""
        if self._idle_cores is None:
            time.sleep(IDLE_SAMPLE_S)  # the stores finish the tables' first writes
            began, before = time.monotonic(), cpu_seconds(self.pids)
            time.sleep(IDLE_SAMPLE_S)
            self._idle_cores = (cpu_seconds(self.pids) - before) / (time.monotonic() - began)
        return self._idle_cores


def puts_of(items: Iterable[Item]) -> list[dict[str, Any]]:
    """Return a table's part of a BatchWriteItem that puts the items."""
    return [{"PutRequest": {"Item": item}} for item in items]


def global_index(attribute: str) -> dict[str, Any]:
    """Return the definition of an index of all attributes, which has the name of its partition key."""
    schema = [{"AttributeName": attribute, "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}]
    return {"IndexName": attribute, "KeySchema": schema, "Projection": {"ProjectionType": "ALL"}}


def string_attributes(*names: str) -> list[dict[str, str]]:
    """Return the AttributeDefinitions of the table's key and of these further strings."""
    return [{"AttributeName": name, "AttributeType": "S"} for name in ("pk", "sk", *names)]


def with_global_indexes(*attributes: str) -> dict[str, Any]:
    """Return the members of CreateTable for a `global_index` on each attribute."""
    indexes = [global_index(attribute) for attribute in attributes]
    return {"AttributeDefinitions": string_attributes(*attributes), "GlobalSecondaryIndexes": indexes}


@contextmanager
def running(setup: Setup, source: Path) -> Iterator[RunningCluster]:
    """Start a cluster, and stop it at the end."""
    with TemporaryDirectory(prefix="trizone-width-keys-") as keys:
        start = {
            Setup.DEPLOYED: partial(deployed_cluster, []),
            Setup.ENCRYPTED: partial(started_cluster, ["--encryption-key-file", str(Path(keys, "keys"))]),
            Setup.DAX: partial(started_cluster, ["--dax"]),
            Setup.REGIONS: partial(started_cluster, ["--regions", ",".join(REGIONS)]),
        }.get(setup, partial(started_cluster, []))
        with start(source) as (endpoint, pids, data):
            yield RunningCluster(source, endpoint, pids, data)
