"""Turns the arguments of calls into DynamoDB's requests. Pure.

A DAX client's call has positional arguments, the last of which maps option numbers to values. The numbers below are the
protocol's. Items and expressions are byte strings with further CBOR inside. An item comes as its key and its *values*:
the id of a list of attribute names, followed by a value for each name.
"""

from collections.abc import Sequence
from typing import Any, NamedTuple

from trizone.cache.wire import cbor
from trizone.cache.wire.cbor import WireError, expect, sized, text_of
from trizone.cache.wire.expressions import Paths, Printer, read_paths
from trizone.cache.wire.keys import Schema, read_key
from trizone.cache.wire.pace import Pace
from trizone.cache.wire.values import read_members, read_values
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.errors import validation
from trizone.dynamo.keys import wrong_key
from trizone.dynamo.values import Item

PROJECTION, CONDITION, UPDATE, START_KEY, FILTER, KEY_CONDITION = 0, 4, 8, 9, 10, 12
ACTIONS_MAX = 100
"""Keys of a batch, or actions of a transaction."""

_INDEX, _TOKEN = 11, 19
_SUBSTITUTED = (1, 5)  # the Python client sends names and values again, though its trees hold them
_NO_START_KEY = (START_KEY, b"")  # in a Scan of version 1 of the client for Java
_CONDITIONS = {CONDITION: "ConditionExpression", FILTER: "FilterExpression", KEY_CONDITION: "KeyConditionExpression"}
_FLAGS = {2: "ConsistentRead", 14: "ScanIndexForward"}
_INTEGERS = {13: "Limit", 16: "Segment", 17: "TotalSegments"}
_CHOICES = {
    3: ("ReturnConsumedCapacity", {0: "NONE", 1: "TOTAL", 2: "INDEXES"}),
    6: ("ReturnItemCollectionMetrics", {0: "NONE", 1: "SIZE"}),
    7: ("ReturnValues", {1: "NONE", 2: "ALL_OLD", 3: "UPDATED_OLD", 4: "ALL_NEW", 5: "UPDATED_NEW"}),
    15: ("Select", {1: "ALL_ATTRIBUTES", 2: "ALL_PROJECTED_ATTRIBUTES", 3: "COUNT", 4: "SPECIFIC_ATTRIBUTES"}),
}
_ACTION_KINDS = {2: "Put", 7: "Delete", 9: "Update", 12: "ConditionCheck"}
_ALL_OLD = 2
_VALUES_MAX = 1 << 20  # about as many as fit into 16 MB of JSON
_DEPTH_MAX = 320  # an expression may chain 300 operators


class Action(NamedTuple):
    """One write of a batch or a transaction, not yet decoded. `values` is None unless it is a put."""

    kind: str
    table: str
    key: bytes
    values: bytes | None
    options: dict[int, Any] | None = None
    returns_old: bool = False


class Decoder:
    """Decodes the byte strings within one call, with one limit for all their values."""

    def __init__(self) -> None:
        self._reader = cbor.CborReader(size_max=1 << 62, count_max=_VALUES_MAX, depth_max=_DEPTH_MAX)
        self._pace = Pace()

    def values(self, data: object) -> Steps[tuple[int, list[Any]]]:
        """The id of an item's list of names, and its values."""
        list_id, *values = (yield from cbor.read_all(self._reader, expect(data, bytes), self._pace)) or [None]
        return expect(list_id, int), values

    def item(self, key: Item, names: Sequence[str], values: list[Any]) -> Steps[Item]:
        """An item, from its key and the other attributes."""
        if len(names) != len(values):
            raise WireError("an item has not one value for each name")
        if not key.keys().isdisjoint(names):
            raise wrong_key()
        return key | dict(zip(names, (yield from read_values(values, self._pace)), strict=True))

    def paths(self, data: object) -> Steps[Paths]:
        """A projection, which may be null."""
        return () if data is None else read_paths((yield from self._one(data)))

    def options(
        self, options: object, schema: Schema = (), *, projects: bool = False
    ) -> Steps[tuple[dict[str, Any], Paths]]:
        """Decode a call's options, and return the members of DynamoDB's request and the projection's paths.

        The request gets a ProjectionExpression only with `projects`. The key `schema` is needed to decode a start key.
        """
        given = {} if options is None else expect(options, dict)
        request: dict[str, Any] = {}
        printer = Printer()
        paths = yield from self.paths(given.get(PROJECTION))
        for option, value in sorted([(expect(option, int), value) for option, value in given.items()]):
            if value is None or option == PROJECTION or option in _SUBSTITUTED or (option, value) == _NO_START_KEY:
                continue
            if option in _CONDITIONS:
                request[_CONDITIONS[option]] = printer.condition((yield from self._one(value)))
            elif option == UPDATE:
                request["UpdateExpression"] = printer.update((yield from self._one(value)))
            elif option == START_KEY and schema:
                request["ExclusiveStartKey"] = yield from self._start_key(value, schema, of_index=_INDEX in given)
            else:
                request.update([_plain_option(option, value)])
        if paths and projects:
            request["ProjectionExpression"] = printer.attributes(paths)
        return request | (yield from printer.placeholders(self._pace)), paths

    def _start_key(self, data: object, schema: Schema, *, of_index: bool) -> Steps[Item]:
        """Decode an ExclusiveStartKey. That of an index is a map of attributes, and that of a table an encoded key."""
        if of_index:
            attributes = expect((yield from self._one(data)), dict)
            return (yield from read_members(attributes, self._pace))
        return read_key(schema, expect(data, bytes))

    def _one(self, data: object) -> Steps[Any]:
        return sized((yield from cbor.read_all(self._reader, expect(data, bytes), self._pace)), 1)[0]


def _plain_option(option: int, value: object) -> tuple[str, Any]:
    if option in _FLAGS:  # a boolean for GetItem, an integer for Query and Scan
        return _FLAGS[option], value if type(value) is bool else bool(expect(value, int))
    if option in _INTEGERS and abs(expect(value, int)) < 1 << 63:
        return _INTEGERS[option], value
    if option in _CHOICES and expect(value, int) in _CHOICES[option][1]:
        name, choices = _CHOICES[option]
        return name, choices[expect(value, int)]
    if option in (_INDEX, _TOKEN):
        return ("IndexName", text_of(value)) if option == _INDEX else ("ClientRequestToken", expect(value, str))
    raise validation(f"The cache does not know the option {option} of this request, or its value")


def attribute_names(names: object) -> tuple[str, ...]:
    """Return the names of a DefineAttributeListId in their order. Version 2 of the client for Java sends a set."""
    members = names.value if isinstance(names, cbor.Tagged) and names.tag == cbor.STRING_SET else names
    return tuple([expect(name, str) for name in expect(members, list)])


def batch_reads(tables: object) -> list[tuple[str, bool, object, list[bytes]]]:
    """For each table of a BatchGetItem: its name, whether the read is strong, the projection and the keys."""
    reads = []
    for name, read in expect(tables, dict).items():
        strong, projection, keys = sized(read, 3)
        keys = [expect(key, bytes) for key in expect(keys, list)]
        _check_count(len(keys), "BatchGetItem")
        reads.append((expect(name, str), expect(strong, bool), projection, keys))
    _check_count(sum([len(keys) for *_, keys in reads]), "BatchGetItem")
    return reads


def batch_writes(tables: object) -> list[Action]:
    """Return the writes of a BatchWriteItem. Each table's array alternates keys and values, null for a delete."""
    actions = []
    for name, flat in expect(tables, dict).items():
        keys = expect(flat, list)[::2]
        for key, values in zip(keys, sized(flat[1::2], len(keys)), strict=True):
            actions.append(Action("Delete" if values is None else "Put", expect(name, str), expect(key, bytes), values))
    _check_count(len(actions), "BatchWriteItem")
    return actions


def transaction_reads(arguments: list[Any]) -> list[tuple[str, bytes, object]]:
    """The table, key and projection of each read of a TransactGetItems."""
    return [(text_of(table), expect(key, bytes), paths) for table, key, paths in _rows(arguments, "TransactGetItems")]


def transaction_writes(arguments: list[Any]) -> list[Action]:
    """The actions of a TransactWriteItems."""
    actions = []
    for kind, table, key, values, _, on_failure, condition, update in _rows(arguments, "TransactWriteItems"):
        if expect(kind, int) not in _ACTION_KINDS:
            raise WireError(f"the action {kind} is unknown")
        options = {CONDITION: condition, UPDATE: update}
        actions.append(
            Action(_ACTION_KINDS[kind], text_of(table), expect(key, bytes), values, options, on_failure == _ALL_OLD)
        )
    return actions


def _rows(arguments: list[Any], operation: str) -> list[tuple[Any, ...]]:
    """Return a tuple for each action of a transaction. All arguments but the options are parallel arrays, or null."""
    count = len(expect(arguments[0], list))
    _check_count(count, operation)
    columns = [[None] * count if column is None else sized(column, count) for column in arguments[:-1]]
    return list(zip(*columns, strict=True))


def _check_count(count: int, operation: str) -> None:
    if not 0 < count <= ACTIONS_MAX:
        raise validation(f"Too {'many' if count else 'few'} items requested for the {operation} call")
