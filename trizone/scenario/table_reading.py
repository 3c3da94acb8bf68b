"""Reads a program's tables before and after a scenario's faults, so that `durability` can check its writes.

Nothing is read in between, because such reads would use up faults that are meant for the program.

A `TableStart` has the items that were read beforehand, and says whether they are the whole table. A *call* is the list
of the program's attempts at one request.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, suppress

from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item, dump, load
from trizone.errors import CommandError
from trizone.scenario.durability import EMPTY_START, UNKNOWN_START, TableContent, TableStart, written_items
from trizone.scenario.history import CallAttempt
from trizone.toolkit.client.dynamo_client import DynamoClient

START_BYTES_MAX = 1 << 20
"""The limit of a table's initial scan, which delays the program's first request and uses read capacity."""
START_PAGE_ITEMS = 1_000
BATCH_KEYS_MAX = 100


def read_starts(router: DynamoClient, names: Iterable[str]) -> dict[str, TableStart]:
    """Scan the beginning of each table, without waiting for one that is throttled."""
    # An `interactive` client gives up when it is throttled, where others retry without limit.
    with closing(DynamoClient(router.endpoint, router.variables, interactive=True)) as reader:
        return {name: _start_of(reader, name) for name in names}


def _start_of(reader: DynamoClient, name: str) -> TableStart:
    items: list[Item] = []
    size = 0
    try:
        for item in reader.listed("Scan", "Items", "Key", TableName=name, ConsistentRead=True, Limit=START_PAGE_ITEMS):
            size += len(dump(item))
            if size > START_BYTES_MAX:
                return TableStart(items, is_whole=False)
            items.append(item)
    except ApiError:
        return TableStart(items, is_whole=False)
    return TableStart(items, is_whole=True)


def read_results(
    router: DynamoClient, calls: list[list[CallAttempt]], starts: Mapping[str, TableStart], *, is_shared: bool
) -> Iterator[tuple[str, TableContent]]:
    """Yield each written table's name, with the final values of only those items that the program wrote.

    Tables with a time to live are skipped, because an expired item would look like a lost write. `is_shared` means
    that the cluster existed before the run, so that its tables may not have been empty at the start.
    """
    creations = (call[-1] for call in calls if call[-1].operation == "CreateTable" and call[-1].outcome == "done")
    created = {name for each in creations for name in each.changed_tables}
    for name, written in written_items(calls).items():
        try:
            expiry = router.call("DescribeTimeToLive", TableName=name)["TimeToLiveDescription"]
            if expiry["TimeToLiveStatus"] == "DISABLED":
                schema = router.call("DescribeTable", TableName=name)["Table"]["KeySchema"]
                start = starts.get(name, UNKNOWN_START) if is_shared and name not in created else EMPTY_START
                table = TableContent([each["AttributeName"] for each in schema], [], start)
                table.items.extend(_read(router, name, _keys_of(table, written)))
                yield name, table
        except ApiError as error:
            if error.type != "ResourceNotFoundException":  # the table is being created or deleted
                raise CommandError(
                    f"The items cannot be checked: reading {name} failed with {error.type}.", code=1
                ) from None


def _keys_of(table: TableContent, written: list[Item]) -> list[Item]:
    keys = set()
    for item in written:
        with suppress(KeyError, ApiError):  # an invalid write whose error the client never saw
            keys.add(table.key_of(item))
    return [load(key) for key in keys]


def _read(router: DynamoClient, table: str, keys: list[Item]) -> Iterator[Item]:
    """Yield the items with these keys, read in strongly consistent batches."""
    for start in range(0, len(keys), BATCH_KEYS_MAX):
        left = {table: {"Keys": keys[start : start + BATCH_KEYS_MAX], "ConsistentRead": True}}
        while left:
            response = router.call("BatchGetItem", RequestItems=left)
            yield from response["Responses"].get(table, ())
            left = response.get("UnprocessedKeys", {})
