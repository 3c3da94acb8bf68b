"""Runs a design's patterns on a cluster, and compares the responses with the prediction.

The cluster gets the same sample items that the prediction was computed from, so both must agree on the items read and
on the capacity units consumed.
"""

from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

from trizone.data_tools.design import api_requests
from trizone.data_tools.design.model import AccessPattern, Comparisons
from trizone.data_tools.design.prediction import PlannedRead, Prediction
from trizone.data_tools.design.reads import AccessPlan, ReadPage, follow
from trizone.data_tools.design.sample import TABLE, Sample, SampleItem
from trizone.data_tools.design.table_request import table_request
from trizone.data_tools.design.usage import DesignUsage, PatternUse, Units
from trizone.data_tools.design.writes import ItemWrite, units_of
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import key_of, row_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

BATCH_ITEMS: Final = 25
WRITERS: Final = 4
_CAPACITY: Final = {"ReturnConsumedCapacity": "INDEXES"}
_REPORT_IT: Final = "This is a fault in Trizone; please report it with the design file."


def client_of(endpoint: str, *, interactive: bool = False) -> RouterClient:
    """Return a client for a temporary cluster. It ignores the user's credentials."""
    return RouterClient(parse_endpoint(endpoint), {"AWS_ACCESS_KEY_ID": ""}, interactive=interactive)


def create_tables(client: RouterClient, sample: Sample, tables: Iterable[Table] = ()) -> None:
    """Create the design's tables, or these variants of them, and store the sample. Raises ApiError."""
    for table in tables or sample.design.tables.values():
        client.send("CreateTable", table_request(table))
    for name in sample.design.tables:
        client.wait_until_created(name)
    store_sample(client, sample)


def store_sample(client: RouterClient, sample: Sample) -> None:
    """Put the sample's items into their tables. Raises ApiError."""
    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(client.write_all, _batches(sample)))


def _batches(sample: Sample) -> Iterator[dict[str, Any]]:
    for name, stored in sample.stored.items():
        puts = [{"PutRequest": {"Item": each.item}} for each in stored.values()]
        yield from ({name: puts[at : at + BATCH_ITEMS]} for at in range(0, len(puts), BATCH_ITEMS))


def checked_usage(client: RouterClient, prediction: Prediction) -> DesignUsage:
    """Return the predicted usage, in which a pattern fails if the cluster disagrees. It must store the sample."""
    usage = prediction.usage
    patterns = prediction.sample.design.patterns
    pairs = list(zip(patterns, usage.patterns, strict=True))
    reads_first = sorted(pairs, key=lambda pair: pair[0].action != "read")  # after a write, indexes would lag
    checked = {pattern.name: _checked(client, prediction, pattern, use) for pattern, use in reads_first}
    return DesignUsage(usage.tables, [checked[each.name] for each in patterns], usage.loads, usage.findings)


def _checked(client: RouterClient, prediction: Prediction, pattern: AccessPattern, use: PatternUse) -> PatternUse:
    """Run one pattern's examples, and return `use`, marked as failed if the cluster disagrees."""
    if use.failure:
        return use
    sample = prediction.sample
    try:
        differences = [_read_difference(client, sample, read) for read in prediction.reads.get(pattern.name, ())]
        for write in prediction.writes.get(pattern.name, ()):
            differences.append(_write_difference(client, sample, pattern, write))
    except ApiError as error:
        if error.status >= 500:
            raise
        return use.failed(f"The cluster refuses it: {error.message[:500].rstrip('.')}.", "")
    # A run that agrees gives "", so `max` picks one of the messages.
    return use.failed(max(differences), _REPORT_IT) if any(differences) else use


def _read_difference(client: RouterClient, sample: Sample, predicted: PlannedRead) -> str:
    """Run a read, and return how it differs from the prediction, or an empty string."""
    actual = follow(predicted.plan, ClusterPages(client, sample))
    expected = predicted.reading
    if (actual.items, actual.scanned) != (expected.items, expected.scanned):
        return f"The cluster read {actual.scanned} items and returned {len(actual.items)}, which were not predicted."
    return _difference(actual.units, expected.units)


def _write_difference(client: RouterClient, sample: Sample, pattern: AccessPattern, change: ItemWrite) -> str:
    """Run a write and restore the sample. Return how its units differ from the prediction, or an empty string."""

    def store(item: SampleItem | None) -> None:
        if item is None:
            client.call("DeleteItem", TableName=table.name, Key=key_of(table, change.subject.item))
        else:
            client.call("PutItem", TableName=table.name, Item=item.item)

    table = sample.design.tables[pattern.table]
    store(change.before)
    operation, request = api_requests.write_request(pattern, table, change)
    actual = consumed(client.call(operation, **request, **_CAPACITY))
    store(sample.stored[table.name].get(change.subject.key))
    return _difference(actual, units_of(change, transaction=pattern.transaction))


def _difference(actual: Units, expected: Units) -> str:
    return "" if actual == expected else f"The cluster consumed {actual} units, and {expected} were predicted."


def consumed(response: dict[str, Any]) -> Units:
    """Return the units in a response for one table, without zeros."""
    capacity = response["ConsumedCapacity"]
    if isinstance(capacity, list):
        capacity = capacity[0]
    parts = {TABLE: capacity["Table"]} if "Table" in capacity else {}
    parts |= capacity.get("LocalSecondaryIndexes", {}) | capacity.get("GlobalSecondaryIndexes", {})
    return {target: part["CapacityUnits"] for target, part in parts.items() if part["CapacityUnits"]}


class ClusterPages:
    """The `PageSource` that sends a plan's requests to a cluster. The methods raise ApiError."""

    def __init__(self, client: RouterClient, sample: Sample) -> None:
        self._client = client
        self._sample = sample

    def page(self, plan: AccessPlan, request: Comparisons, start: Any) -> ReadPage:
        """Read a page of Query or Scan."""
        response = self._client.call(plan.operation, **api_requests.page_request(plan, request, start), **_CAPACITY)
        items = self._known(plan, response["Items"])
        return ReadPage(items, response["ScannedCount"], consumed(response), response.get("LastEvaluatedKey"))

    def get(self, plan: AccessPlan, keys: list[Item]) -> ReadPage:
        """Read items by their keys, and ask again for those that a batch leaves unprocessed."""
        items: list[Item | None] = []
        units = 0.0
        while keys:
            operation, request = api_requests.get_request(plan, keys)
            response = self._client.call(operation, **request, **_CAPACITY)
            found = response.get("Responses", [response])
            if isinstance(found, dict):  # BatchGetItem
                items += found.get(plan.table.name, [])
            else:
                items += [each.get("Item") for each in found]
            units += consumed(response).get(TABLE, 0)
            keys = response.get("UnprocessedKeys", {}).get(plan.table.name, {}).get("Keys", [])
        known = self._known(plan, filter(None, items))
        return ReadPage(known, len(known), {TABLE: units})

    def _known(self, plan: AccessPlan, items: Iterable[Item]) -> list[SampleItem]:
        """Return the sample's items that have the keys of these items."""
        table = plan.table
        stored = self._sample.stored[table.name]
        keys = (row_key(table.keys, table.attribute_types, item) for item in items)
        return [stored[key] for key in keys if key in stored]
