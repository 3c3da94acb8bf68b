"""Corrects the table definitions that moto accepts and DynamoDB refuses. Pure.

Each rule changes a `_Definition` so that the table behaves as it does in moto 5, and yields what it has changed, worded
as advice to the fixture's author. No rule changes a definition that DynamoDB accepts, or cures a fault for which moto
refuses it too. tests/support/suites/lax_definitions.py sends generated definitions to both.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple, get_args

from trizone.api.tables.index_checks import LOCAL_INDEXES_MAX, PROJECTED_ATTRIBUTES_MAX
from trizone.api.tables.table_checks import CAPACITY_UNITS_MAX, TABLE_CLASSES
from trizone.api.tables.tags import tags_of
from trizone.api.tables.update_rules import check_changes, creates_or_deletes
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import StreamView, Table

type Json = dict[str, Any]
GLOBAL: Final = "GlobalSecondaryIndexes"
LOCAL: Final = "LocalSecondaryIndexes"
UPDATES: Final = "GlobalSecondaryIndexUpdates"
NON_KEY_ATTRIBUTES_MAX: Final = 20
"""For one index, says the service model."""
_UNITS: Final = ("ReadCapacityUnits", "WriteCapacityUnits")
_TYPE_BY_NAME: Final = {
    **dict.fromkeys(("N", "NUM", "NUMBER", "NUMERIC", "INT", "INTEGER", "LONG", "FLOAT", "DOUBLE", "DECIMAL"), "N"),
    **dict.fromkeys(("B", "BINARY", "BYTES", "BLOB"), "B"),
}
"""What authors write for a number or for bytes. Any other unknown type becomes a string."""


class Repair(NamedTuple):
    """The `requests` to send in place of a refused one, in order, and the `corrections` that lead to them.

    `projections` has, by index, the NonKeyAttributes that are too many for a request. There such an index has ALL.
    """

    requests: list[Json]
    corrections: list[str]
    projections: dict[str, list[str]]


@dataclass
class _Definition:
    """A request under repair. `table` is the one that an UpdateTable changes, and None for a CreateTable."""

    body: Json
    table: Table | None
    projections: dict[str, list[str]] = field(default_factory=dict)

    @property
    def global_indexes(self) -> list[Json]:
        """The global indexes that the request creates."""
        if self.table is None:
            return list(self.body.get(GLOBAL, ()))
        return [update["Create"] for update in self.body.get(UPDATES, ()) if "Create" in update]

    @property
    def indexes(self) -> list[Json]:
        """The global and the local indexes that the request creates."""
        return [*self.global_indexes, *self.body.get(LOCAL, ())]

    @property
    def is_on_demand(self) -> bool:
        return bool(self.body.get("BillingMode", self.table and self.table.billing) == "PAY_PER_REQUEST")

    @property
    def key_names(self) -> list[str]:
        """The attributes in all of the request's key schemas."""
        return list(dict.fromkeys(name for keyed in (self.body, *self.indexes) for name in _names(keyed)))

    def owners(self) -> Iterator[tuple[str, Json]]:
        """Yield the table and each new global index, which may have capacities, with the words that name them."""
        yield "the table", self.body
        for index in self.global_indexes:
            yield _named(index), index


type _Rule = Callable[[_Definition], Iterator[str]]


def repaired(request: object, table: Table | None = None, *, was_busy: bool = False) -> Repair | None:
    """Return the repair of a CreateTable, or of an UpdateTable for this `table`. Return None if no rule applies.

    `was_busy` says that the request was refused for an index under way. In moto, each is ready at once.
    """
    with suppress(LookupError, TypeError, AttributeError):  # a missing or mistyped member, on which moto fails too
        draft = _Definition(_without_nulls(request), table)
        used = draft.key_names
        rules = CREATE_RULES if table is None else UPDATE_RULES
        corrections = [correction for rule in rules for correction in rule(draft)]
        _undefine(draft, set(used).difference(draft.key_names))
        requests = [draft.body] if table is None else _single_changes(draft.body)
        if len(requests) > 1:
            corrections.append("send each change in an UpdateTable of its own")
        elif was_busy:
            corrections.append("wait until the table's other indexes are ACTIVE")
        if corrections:
            return Repair(requests, corrections, draft.projections)
    return None


def _without_nulls(value: Any, depth: int = 8) -> Any:
    """Return a copy without null members. No member of a definition lies deeper than `depth`."""
    if depth and isinstance(value, dict):
        return {name: _without_nulls(each, depth - 1) for name, each in value.items() if each is not None}
    if depth and isinstance(value, list):
        return [_without_nulls(each, depth - 1) for each in value]
    return value


def _names(keyed: Json) -> list[str]:
    return [element["AttributeName"] for element in keyed.get("KeySchema", ())]


def _named(index: Json) -> str:
    return f"the index {index['IndexName']}"


def _set_list(body: Json, member: str, elements: list[Json]) -> None:
    """Set a member that must not be an empty list."""
    body[member] = elements
    if not elements:
        del body[member]


def _undefine(draft: _Definition, names: set[str]) -> None:
    """Remove the definitions of attributes that the rules have taken out of all keys."""
    if names and "AttributeDefinitions" in draft.body:
        definitions = draft.body["AttributeDefinitions"]
        draft.body["AttributeDefinitions"] = [each for each in definitions if each["AttributeName"] not in names]


# --- attributes and keys ---


def _attribute_types(draft: _Definition) -> Iterator[str]:
    """Replace an unknown AttributeType. moto takes any text, and compares it with no value of an index's key."""
    for definition in draft.body.get("AttributeDefinitions", ()):
        given = definition["AttributeType"]
        if given not in ("S", "N", "B"):
            definition["AttributeType"] = _TYPE_BY_NAME.get(given.upper(), "S")
            name = definition["AttributeName"]
            yield f"give the attribute {name} the AttributeType {definition['AttributeType']} instead of {given}"


def _definitions_of_new_keys(draft: _Definition) -> Iterator[str]:
    """Define each key of a new index once, with the type that the table has for it. moto checks none of this."""
    known = draft.table.attribute_types if draft.table else {}
    definitions = draft.body.get("AttributeDefinitions", ())
    types = {each["AttributeName"]: each["AttributeType"] for each in definitions}
    if len(types) < len(definitions):
        yield "list each attribute once in AttributeDefinitions"
    for name in draft.key_names:
        kind = known.get(name) or types.get(name, "S")
        if types.get(name) != kind:
            types[name] = kind
            yield f"list the attribute {name} in AttributeDefinitions, with the AttributeType {kind}"
    if types:
        draft.body["AttributeDefinitions"] = [{"AttributeName": name, "AttributeType": types[name]} for name in types]


def _table_keys(draft: _Definition) -> Iterator[str]:
    """Give the table one HASH key, and then at most one RANGE key. Of two HASH keys, moto uses only the last."""
    hashes, ranges = _keys_by_type(draft.body)
    if len(draft.body["KeySchema"]) <= 2:
        yield from _with_keys("the table", draft.body, hashes[-1:], ranges)


def _key_types(draft: _Definition) -> Iterator[str]:
    """Replace an unknown KeyType, which moto accepts only in an UpdateTable."""
    for index in draft.global_indexes:
        for at, element in enumerate(index["KeySchema"]):
            given = element["KeyType"]
            if given not in ("HASH", "RANGE"):
                element["KeyType"] = "RANGE" if at else "HASH"
                yield f"give {_named(index)} the KeyType {element['KeyType']} instead of {given}"


def _index_keys(draft: _Definition) -> Iterator[str]:
    """Put HASH keys first, and name each attribute once. moto goes by the KeyType, whatever the order."""
    for index in draft.global_indexes:
        yield from _with_keys(_named(index), index, *_keys_by_type(index))
    for index in draft.body.get(LOCAL, ()):
        hashes, ranges = _keys_by_type(index)
        yield from _with_keys(_named(index), index, hashes or _names(draft.body)[:1], ranges)


def _keys_by_type(keyed: Json) -> tuple[list[str], list[str]]:
    """Return the names of the HASH keys and of the RANGE keys. Raises KeyError for another type, as moto refuses it."""
    names: dict[str, list[str]] = {"HASH": [], "RANGE": []}
    for element in keyed["KeySchema"]:
        names[element["KeyType"]].append(element["AttributeName"])
    return names["HASH"], names["RANGE"]


def _with_keys(owner: str, keyed: Json, hashes: list[str], ranges: list[str]) -> Iterator[str]:
    """Set the KeySchema. Without a HASH key, the first RANGE key becomes one."""
    types = dict.fromkeys(hashes or ranges[:1], "HASH")
    types |= {name: "RANGE" for name in ranges if name not in types}
    if list(types.items()) != [(each["AttributeName"], each["KeyType"]) for each in keyed["KeySchema"]]:
        keyed["KeySchema"] = [{"AttributeName": name, "KeyType": kind} for name, kind in types.items()]
        yield f"give {owner} the KeySchema {', '.join(f'{name} ({kind})' for name, kind in types.items())}"


# --- indexes ---


def _index_names(draft: _Definition) -> Iterator[str]:
    """Keep the last of several indexes with one name, local ones after global ones, as moto's queries do."""
    last = {index["IndexName"]: index for index in draft.indexes}
    hidden = [index["IndexName"] for index in draft.indexes if index is not last[index["IndexName"]]]
    for name in dict.fromkeys(hidden):
        yield f"keep only the last index with the name {name}"
    for member in (GLOBAL, LOCAL):
        if indexes := draft.body.get(member):
            _set_list(draft.body, member, [each for each in indexes if each is last[each["IndexName"]]])


def _local_indexes(draft: _Definition) -> Iterator[str]:
    """Make a local index global if its keys or its number forbid it. moto queries both kinds alike."""
    table_keys = _names(draft.body)
    kept: list[Json] = []
    for index in draft.body.get(LOCAL, ()):
        if _names(index) == table_keys[:1] and len(table_keys) == 2:
            yield from _with_keys(_named(index), index, table_keys[:1], table_keys[1:])
        is_pair = [each["KeyType"] for each in index["KeySchema"]] == ["HASH", "RANGE"]
        if is_pair and len(table_keys) == 2 and _names(index)[0] == table_keys[0] and len(kept) < LOCAL_INDEXES_MAX:
            kept.append(index)
        elif draft.body.get(GLOBAL) != []:  # moto refuses an empty list
            draft.body.setdefault(GLOBAL, []).append(index)
            yield f"move {_named(index)} to {GLOBAL}"
    if draft.body.get(LOCAL):
        _set_list(draft.body, LOCAL, kept)


def _projections(draft: _Definition) -> Iterator[str]:
    """Spell out what moto returns: all attributes for a missing or unknown type, and only keys for an empty INCLUDE."""
    for index in draft.indexes:
        projection = index["Projection"]
        given = projection.get("ProjectionType")
        attributes = list(dict.fromkeys(projection.get("NonKeyAttributes", ())))
        if given not in ("ALL", "KEYS_ONLY", "INCLUDE"):
            index["Projection"] = {"ProjectionType": "ALL"}
            yield f"give {_named(index)} the ProjectionType ALL" + (f" instead of {given}" if given else "")
        elif given == "INCLUDE" and not attributes:
            index["Projection"] = {"ProjectionType": "KEYS_ONLY"}
            yield f"give {_named(index)} the ProjectionType KEYS_ONLY instead of INCLUDE without NonKeyAttributes"
        elif given != "INCLUDE" and "NonKeyAttributes" in projection:
            del projection["NonKeyAttributes"]
            yield f"remove NonKeyAttributes from {_named(index)}, whose ProjectionType is {given}"
        elif given == "INCLUDE" and attributes != projection["NonKeyAttributes"]:
            projection["NonKeyAttributes"] = attributes
            yield f"list each of the NonKeyAttributes of {_named(index)} once"


def _long_projections(draft: _Definition) -> Iterator[str]:
    """Take the NonKeyAttributes that exceed a limit out of the request. moto has no limit."""
    room = PROJECTED_ATTRIBUTES_MAX
    if draft.table is not None:
        room -= sum(len(index.non_key_attributes) for index in draft.table.indexes)
    for index in draft.indexes:
        attributes = index["Projection"].get("NonKeyAttributes", [])
        if len(attributes) <= max(0, min(room, NON_KEY_ATTRIBUTES_MAX)):
            room -= len(attributes)
            continue
        draft.projections[index["IndexName"]] = attributes
        index["Projection"] = {"ProjectionType": "ALL"}
        limit = f"at most {NON_KEY_ATTRIBUTES_MAX} NonKeyAttributes instead of {len(attributes)}"
        if len(attributes) <= NON_KEY_ATTRIBUTES_MAX:
            limit = f"fewer NonKeyAttributes, as a table may have {PROJECTED_ATTRIBUTES_MAX}"
        yield f"give {_named(index)} the ProjectionType ALL, or {limit}"


def _vector_indexes(draft: _Definition) -> Iterator[str]:
    if draft.body.get("VectorIndexes") == []:
        del draft.body["VectorIndexes"]
        yield "remove the empty list VectorIndexes"


# --- capacities, which moto does not enforce ---


def _billing_mode(draft: _Definition) -> Iterator[str]:
    """Replace an unknown BillingMode, which moto takes for PROVISIONED."""
    given = draft.body.get("BillingMode", "PROVISIONED")
    if given not in ("PROVISIONED", "PAY_PER_REQUEST"):
        draft.body["BillingMode"] = "PROVISIONED"
        yield f"use the BillingMode PROVISIONED instead of {given}"


def _index_capacities(draft: _Definition) -> Iterator[str]:
    """Give ProvisionedThroughput to the global indexes of a provisioned table, and to no others."""
    for index in draft.global_indexes:
        if draft.is_on_demand and "ProvisionedThroughput" in index:
            del index["ProvisionedThroughput"]
            yield f"remove ProvisionedThroughput from {_named(index)}, because the table is PAY_PER_REQUEST"
        elif not draft.is_on_demand and not index.get("ProvisionedThroughput"):
            index["ProvisionedThroughput"] = _table_units(draft)
            yield f"give {_named(index)} a ProvisionedThroughput, because the table is PROVISIONED"


def _table_units(draft: _Definition) -> Json:
    if draft.table is None or "ProvisionedThroughput" in draft.body:
        return {name: _within_bounds(draft.body["ProvisionedThroughput"][name]) for name in _UNITS}
    return dict(zip(_UNITS, (draft.table.throughput.read, draft.table.throughput.write), strict=True))


def _capacity_bounds(draft: _Definition) -> Iterator[str]:
    for owner, members in draft.owners():
        throughput = members.get("ProvisionedThroughput", {})
        for name in _UNITS if throughput else ():
            given = throughput[name]
            throughput[name] = _within_bounds(given)
            if throughput[name] != given:
                yield f"give {owner} {throughput[name]} {name} instead of {given}"


def _within_bounds(units: int) -> int:
    return min(max(units, 1), CAPACITY_UNITS_MAX)


def _on_demand_maximums(draft: _Definition) -> Iterator[str]:
    """Remove an OnDemandThroughput that a provisioned table has, or that is below 1. UpdateTable may set -1."""
    for owner, members in draft.owners():
        maximums = members.get("OnDemandThroughput", {})
        is_new = draft.table is None or members is not draft.body
        if is_new and maximums and (not draft.is_on_demand or min(maximums.values()) < 1):
            del members["OnDemandThroughput"]
            yield f"remove OnDemandThroughput from {owner}"


# --- other settings ---


def _stream(draft: _Definition) -> Iterator[str]:
    """Enable the stream if moto does, as for any StreamViewType. With an unknown one, its records have only keys."""
    given = draft.body.get("StreamSpecification")
    if given is None:
        return
    view = given.get("StreamViewType")
    if view or given.get("StreamEnabled"):
        view = view if view in get_args(StreamView.__value__) else "KEYS_ONLY" if view else "NEW_AND_OLD_IMAGES"
        if view != given.get("StreamViewType") or not given.get("StreamEnabled"):
            draft.body["StreamSpecification"] = {"StreamEnabled": True, "StreamViewType": view}
            yield f"give the stream StreamEnabled true and the StreamViewType {view}"
    elif draft.table is None and (view == "" or "StreamEnabled" not in given):
        del draft.body["StreamSpecification"]
        yield "remove the StreamSpecification, which enables no stream"


def _encryption(draft: _Definition) -> Iterator[str]:
    """Make the members of SSESpecification agree. Only the SSEType KMS exists, and a key needs it."""
    given = draft.body.get("SSESpecification", {})
    kind = given.get("SSEType")
    key = given.get("KMSMasterKeyId")
    if given.get("Enabled") is False:
        if kind is not None or key is not None:
            draft.body["SSESpecification"] = {"Enabled": False}
            yield "remove SSEType and KMSMasterKeyId from the SSESpecification, which is not Enabled"
        return
    if key == "":
        del given["KMSMasterKeyId"]
        yield "remove the empty KMSMasterKeyId"
    if kind != "KMS" and (kind is not None or key):
        given["SSEType"] = "KMS"
        yield "give the SSESpecification the SSEType KMS"


def _table_class(draft: _Definition) -> Iterator[str]:
    if draft.body.get("TableClass", "STANDARD") not in TABLE_CLASSES:
        yield f"remove the unknown TableClass {draft.body.pop('TableClass')}"


def _tags(draft: _Definition) -> Iterator[str]:
    """Keep each tag that DynamoDB accepts together with those before it."""
    kept: list[Json] = []
    for tag in draft.body.get("Tags", ()):
        try:
            tags_of([*kept, tag])
        except ApiError:
            yield f"remove the tag {tag.get('Key')}, which is invalid, repeated or one too many"
        else:
            kept.append(tag)
    if "Tags" in draft.body:
        draft.body["Tags"] = kept


def _single_changes(body: Json) -> list[Json]:
    """Return an UpdateTable as it is, or as several if DynamoDB refuses its index together with its other changes."""
    if not creates_or_deletes(body):
        return [body]
    with suppress(ApiError):
        check_changes(body)
        if len(creates_or_deletes(body)) == 1:
            return [body]
    shared: Json = {name: body[name] for name in ("TableName", "AttributeDefinitions") if name in body}
    others = {name: value for name, value in body.items() if name not in (*shared, UPDATES)}
    billing: Json = {name: others.pop(name) for name in ("BillingMode", "ProvisionedThroughput") if name in others}
    changes: list[Json] = [billing, *({name: value} for name, value in others.items())]
    changes += [{UPDATES: [update]} for update in body[UPDATES]]
    return [shared | change for change in changes if change]


CREATE_RULES: Final[tuple[_Rule, ...]] = (
    _attribute_types,
    _table_keys,
    _index_names,
    _index_keys,
    _local_indexes,
    _projections,
    _long_projections,
    _vector_indexes,
    _billing_mode,
    _index_capacities,
    _capacity_bounds,
    _on_demand_maximums,
    _stream,
    _encryption,
    _table_class,
    _tags,
)
"""The rules for CreateTable, in order: each may rely on those before it."""
UPDATE_RULES: Final[tuple[_Rule, ...]] = (
    _attribute_types,
    _key_types,
    _index_keys,
    _definitions_of_new_keys,
    _projections,
    _long_projections,
    _index_capacities,
    _capacity_bounds,
    _on_demand_maximums,
    _stream,
)
