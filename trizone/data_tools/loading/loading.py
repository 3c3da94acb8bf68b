"""Checks that a table may be filled, and writes items to it in parallel batches, for imports and copies.

Writes are sent in *rounds*. The batches of a round have distinct keys and run in parallel, and a round ends before the
next begins, so the writes to one key keep their order.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import groupby, islice
from operator import itemgetter
from typing import Any, Final, NamedTuple

import orjson

from trizone.api.bulk_put import BulkWrite
from trizone.data_tools.loading.schema import schema_of
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.toolkit.client.dynamo_client import shown_endpoint
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

CONNECTIONS: Final = 8
REQUEST_WRITES: Final = 25
ROUND_WRITES: Final = 1_000
ROUND_BYTES: Final = 8 << 20


class HasItemsError(CommandError):
    """The table has items, and nobody asked to append to it."""


class BatchedWrite(NamedTuple):
    """A put, or the delete of its key. `put.key` is the encoded key, and `put.item` the JSON of the item or key."""

    table: str
    put: BulkWrite
    deleted: bool = False


class SingleWrite(NamedTuple):
    """A write that is sent by itself. `refused` gets the error if it is invalid or its condition fails."""

    operation: str
    body: dict[str, Any]
    refused: Callable[[ApiError], None]


def described(client: RouterClient, name: str) -> TableSpec | None:
    """Return the table's schema, if it exists. Raises CommandError if no table can have the name."""
    try:
        return schema_of(client.call("DescribeTable", TableName=name))
    except ApiError as error:
        if error.type == "ResourceNotFoundException":
            return None
        if error.type == "ValidationException":
            raise CommandError(f"{name!r} is no table name; give --name 3 to 255 letters, digits, _ . or -.") from None
        raise


def existing_schema(client: RouterClient, name: str, given: TableSpec | None, *, append: bool) -> TableSpec | None:
    """Return the table's schema, if it exists. Raises CommandError if the table may not be filled."""
    if (schema := described(client, name)) is None:
        return None
    if given is not None and given.keys != schema.keys:
        raise CommandError(f"The table {name} exists with another key; choose another --name.")
    if not append and has_items(client, name):
        raise HasItemsError(
            f"The table {name} already has items at {shown_endpoint(client)}; choose another --name, or add --append."
        )
    return schema


def has_items(client: RouterClient, name: str) -> bool:
    """Return whether the table has an item."""
    return bool(client.call("Scan", TableName=name, Limit=1, Select="COUNT", ConsistentRead=True)["Count"])


def check_key_types(name: str, existing: TableSpec, given: TableSpec, guessed: Iterable[str] = ()) -> None:
    """Raise CommandError if a key's type differs from the table's, unless it was only guessed from the rows."""
    for key in existing.keys.attributes:
        actual, wanted = existing.attribute_types[key], given.attribute_types[key]
        if actual != wanted and key not in guessed:
            raise CommandError(f"The key {key!r} of {name} has the type {actual}, not {wanted}; choose another --name.")


def write_items(
    client: RouterClient,
    names: Sequence[str],
    writes: Iterable[BatchedWrite | SingleWrite],
    on_progress: ProgressCallback,
) -> None:
    """Write to these tables. The writes of a key take effect in their order. A failure closes the client."""
    rounds = _rounds(writes)
    current = next(rounds, None)
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        try:
            while current is not None:  # a round is sent while the next is read
                sent: list[Future[None]] = []
                if isinstance(current, SingleWrite):
                    _send(client, current)
                else:
                    sent = [pool.submit(client.write_all, batch) for batch in current]
                current = next(rounds, None)
                for future in sent:
                    future.result()
        except BaseException:
            client.close()
            state = f"{names[0]} is" if len(names) == 1 else "its tables are"
            advice = "Repeat the command with --append to complete it."
            on_progress(ProgressEvent("warning", f"The import stopped, and {state} incomplete. {advice}"))
            raise


def batches_of(writes: Iterable[BatchedWrite]) -> Iterator[dict[str, list[Any]]]:
    """Yield the RequestItems for writes with distinct keys, within the limits of a request."""
    for batches in _rounds(writes):
        assert not isinstance(batches, SingleWrite)
        yield from batches


def _rounds(writes: Iterable[BatchedWrite | SingleWrite]) -> Iterator[list[dict[str, list[Any]]] | SingleWrite]:
    """Group the writes into rounds: a single request, or batches with distinct keys, which may be sent together."""
    pending: dict[tuple[str, bytes], orjson.Fragment] = {}
    length = 0
    for each in writes:
        if isinstance(each, BatchedWrite):
            request = b'{"DeleteRequest":{"Key":%b}}' if each.deleted else b'{"PutRequest":{"Item":%b}}'
            # A later write to the same key replaces the earlier one, which keeps a round's keys distinct.
            pending[each.table, each.put.key] = orjson.Fragment(request % each.put.item)
            length += len(each.put.item)
        if isinstance(each, SingleWrite) or length >= ROUND_BYTES or len(pending) >= ROUND_WRITES:
            yield list(_batches(pending))
            pending = {}
            length = 0
        if isinstance(each, SingleWrite):
            yield each
    yield list(_batches(pending))


def _batches(requests: dict[tuple[str, bytes], orjson.Fragment]) -> Iterator[dict[str, list[Any]]]:
    for table, keys in groupby(sorted(requests), itemgetter(0)):  # sorted, so that most batches reach one partition
        while batch := [requests[key] for key in islice(keys, REQUEST_WRITES)]:
            yield {table: batch}


def _send(client: RouterClient, request: SingleWrite) -> None:
    try:
        client.send(request.operation, request.body)
    except ApiError as error:
        if error.type not in ("ConditionalCheckFailedException", "ValidationException", "SerializationException"):
            raise
        request.refused(error)
