"""Turns DynamoDB's responses and errors into replies. Pure.

A reply to a DAX client is CBOR: a list of error codes, which is empty on success, and then the results. Results are
mostly maps whose keys are the protocol's field numbers. An item's attribute names are replaced with the id of their
list. With a projection (`paths`), an item is instead a map from each path's position to its value.

The clients read some maps only if their length is indefinite, and others only if it is definite. Those for Java take a
definite map for an empty result, without an error, wherever an `OpenMap` stands here.
"""

import struct
from collections.abc import Mapping, Sequence
from typing import Any

from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import OpenMap
from trizone.cache.wire.expressions import Paths, PathTree, path_tree, values_at
from trizone.cache.wire.keys import Schema, wire_key
from trizone.cache.wire.pace import CONTAINER_VALUES, Pace
from trizone.cache.wire.values import append_values, list_id, wire_value
from trizone.cluster.runtime.steps import Steps, at_once
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import AttributeValue, Item

ITEM, CAPACITY, ATTRIBUTES, METRICS, ITEMS, COUNT, LAST_KEY, SCANNED_COUNT = 0, 1, 2, 3, 7, 8, 9, 10
FINAL = (3,)
"""The only codes after which none of AWS's clients tries again."""

UNAUTHENTICATED = (4, 23, 31, 32)
"""Codes after which a client signs again."""

_PAIR = cbor.head(cbor.ARRAY, 2)
_SERVICE_ERRORS = {
    "ProvisionedThroughputExceededException": 40,
    "ResourceNotFoundException": 41,
    "ConditionalCheckFailedException": 43,
    "ResourceInUseException": 45,
    "ValidationException": 46,
    "InternalServerError": 47,
    "ItemCollectionSizeLimitExceededException": 48,
    "LimitExceededException": 49,
    "ThrottlingException": 50,
    "TransactionConflictException": 57,
    "TransactionCanceledException": 58,
    "TransactionInProgressException": 59,
    "IdempotentParameterMismatchException": 60,
    "RequestLimitExceeded": 61,
}
_OTHER_ERROR = 0  # for a code that they do not know, most clients use the error's name
_INDEXES = ("GlobalSecondaryIndexes", "LocalSecondaryIndexes")
_CAPACITY_FIELDS = {"CapacityUnits": 1, "ReadCapacityUnits": 2, "WriteCapacityUnits": 3, "TableName": 4}
_FRAME_HEADER = struct.Struct(">I?3x")  # the length with this header, and whether the frame is its reply's last


class DaxError(ApiError):
    """An error with codes of its own, or with the encoded reasons of a cancelled transaction."""

    def __init__(self, error: ApiError, *, codes: Sequence[int] = (), encoded_reasons: Sequence[Any] = ()) -> None:
        super().__init__(error.type, error.message, status=error.status)
        self.codes, self.encoded_reasons = codes, encoded_reasons


def success(*results: Any) -> bytes:
    """A reply without error codes."""
    return cbor.write([], *results)


def failure(error: ApiError) -> bytes:
    """The reply for an error."""
    codes, reasons = (error.codes, error.encoded_reasons) if isinstance(error, DaxError) else ((), ())
    # Codes go from the general to the specific. The first four are common to the errors of DynamoDB itself.
    codes = codes or (4, 37, 38, 39, _SERVICE_ERRORS.get(error.type, _OTHER_ERROR))
    return cbor.write(codes, error.message, [None, error.type, error.status, *([reasons] if reasons else [])])


def framed(reply: bytes) -> bytes:
    """Wrap a reply in one frame, for a client whose greeting asks for frames."""
    return _FRAME_HEADER.pack(_FRAME_HEADER.size + len(reply), True) + reply


class Encoder:
    """Encodes items. The `lists` of names that they refer to must be stored before a client sees them."""

    def __init__(self, pace: Pace | None = None) -> None:
        self._pace = pace or Pace()
        self.lists: dict[tuple[str, ...], int] = {}
        # For a schema and an item's names: the encoded id of those outside the key, and their sorted list.
        self._layouts: dict[tuple[Schema, tuple[str, ...]], tuple[bytes, list[str]]] = {}

    def values(self, schema: Schema, item: Item) -> Steps[bytes]:
        """Encode the attributes outside the key: the id of their sorted names, followed by their values."""
        if (layout := self._layouts.get(shape := (schema, tuple(item)))) is None:
            names = sorted(item.keys() - dict(schema).keys())
            layout = self._layouts[shape] = cbor.integer(self._id(names)), names
        encoded_id, names = layout
        out = bytearray(encoded_id)
        yield from append_values(out, [*map(item.__getitem__, names)], self._pace)
        return bytes(out)

    def item(self, schema: Schema, item: Item, paths: Paths) -> Steps[Any]:
        """Encode an item of TransactGetItems, without its key. Return None if the projection finds nothing in it."""
        if paths:
            return (yield from projected(item, path_tree(paths), self._pace)) or None
        return (yield from self.values(schema, item))

    def written(self, schema: Schema, response: Mapping[str, Any], returns: str) -> Steps[OpenMap]:
        """Return the result of PutItem, UpdateItem or DeleteItem. `returns` is the client's ReturnValues."""
        result = with_capacity({}, response)
        if (item := response.get("Attributes")) and returns.startswith("ALL"):
            result[ATTRIBUTES] = yield from self.values(schema, item)
        elif item and returns.startswith("UPDATED"):
            names = sorted(item)
            values = yield from projected(item, {name: at for at, name in enumerate(names)}, self._pace)
            result[ATTRIBUTES] = cbor.write(self._id(names), OpenMap(values))
        if "ItemCollectionMetrics" in response:
            result[METRICS] = _metrics(response["ItemCollectionMetrics"])
        return result

    def page(self, schema: Schema, response: Mapping[str, Any], paths: Paths, *, of_index: bool) -> Steps[OpenMap]:
        """Return the result of Query or Scan, without the capacity."""
        result = OpenMap({COUNT: response["Count"], SCANNED_COUNT: response["ScannedCount"]})
        if "Items" in response:
            result[ITEMS] = yield from self._items(schema, response["Items"], path_tree(paths))
        if last := response.get("LastEvaluatedKey"):
            result[LAST_KEY] = _index_key(last) if of_index else wire_key(schema, last)
        return result

    def _items(self, schema: Schema, items: Sequence[Item], tree: PathTree) -> Steps[cbor.Encoded]:
        """Encode an array of projections, or without a `tree` of keys and values."""
        out = cbor.Encoded(cbor.head(cbor.ARRAY, len(items)))
        for item in items:
            if tree:
                out += cbor.write((yield from projected(item, tree, self._pace)))
            else:
                values = yield from self.values(schema, item)
                out += _PAIR + cbor.byte_string(wire_key(schema, item)) + cbor.byte_string(values)
        return out

    def reasons(self, schemas: Sequence[Schema], error: ApiError) -> Steps[list[Any]]:
        """The code, message and item of each action of a cancelled transaction, in one flat array."""
        flat = []
        for schema, reason in zip(schemas, error.details, strict=False):
            values = (yield from self.values(schema, item)) if (item := reason.get("Item")) else None
            flat += [reason.get("Code"), reason.get("Message"), values]
        return flat

    def _id(self, names: list[str]) -> int:
        key = tuple(names)
        if key not in self.lists:
            self.lists[key] = list_id(names)
        return self.lists[key]


def _index_key(key: Item) -> bytes:
    return cbor.write(OpenMap({name: _key_value(value) for name, value in key.items()}))


def _key_value(value: AttributeValue) -> cbor.Encoded:
    return at_once(wire_value(value, Pace()))


def projected(item: Item, tree: PathTree, pace: Pace) -> Steps[dict[int, Any]]:
    """Return the value of each path that has one, by the path's position."""
    if pace.is_due(CONTAINER_VALUES + len(item)):
        yield
    values = {}
    for position, value in sorted(values_at({"M": item}, tree)):
        values[position] = yield from wire_value(value, pace)
    return values


def with_capacity(result: Mapping[int, Any], response: Mapping[str, Any]) -> OpenMap:
    """The result, with the response's capacity if it has one."""
    capacity = {CAPACITY: _capacity(response["ConsumedCapacity"])} if "ConsumedCapacity" in response else {}
    return OpenMap({**result, **capacity})


def batch_capacities(response: Mapping[str, Any]) -> list[bytes]:
    """The capacity of each table of a batch."""
    return [_capacity(consumed) for consumed in response.get("ConsumedCapacity", ())]


def transaction_capacities(response: Mapping[str, Any]) -> list[OpenMap]:
    """The capacity of each table of a transaction. This format tells reads from writes."""
    return [OpenMap(_detailed_capacity(consumed)) for consumed in response.get("ConsumedCapacity", ())]


def metrics_by_table(response: Mapping[str, Any]) -> dict[str, list[bytes]]:
    """The item collection metrics of a batch or a transaction."""
    tables = response.get("ItemCollectionMetrics", {})
    return {table: [_metrics(metrics) for metrics in collections] for table, collections in tables.items()}


def _capacity(consumed: Mapping[str, Any]) -> bytes:
    table = float(consumed["Table"]["CapacityUnits"]) if "Table" in consumed else None
    indexes = [
        {name: float(index["CapacityUnits"]) for name, index in consumed.get(kind, {}).items()} or None
        for kind in _INDEXES
    ]
    return cbor.write(consumed["TableName"], float(consumed["CapacityUnits"]), table, *indexes)


def _detailed_capacity(consumed: Mapping[str, Any]) -> dict[int, Any]:
    fields = {number: consumed[name] for name, number in _CAPACITY_FIELDS.items() if name in consumed}
    if "Table" in consumed:
        fields[5] = _detailed_capacity(consumed["Table"])
    for number, kind in enumerate(_INDEXES, 6):
        if kind in consumed:
            fields[number] = {name: _detailed_capacity(index) for name, index in consumed[kind].items()}
    return fields


def _metrics(metrics: Mapping[str, Any]) -> bytes:
    (key,) = metrics["ItemCollectionKey"].values()
    return cbor.write(_key_value(key), *map(float, metrics["SizeEstimateRangeGB"]))
