"""UpdateTable's GlobalSecondaryIndexUpdates: one index created or deleted in a call, others' throughput changed.

Texts: as public reports of answers by DynamoDB have them, most of all DDB-TABLE-137, 152, 160 to 164, 169 and 456. All
checks raise ApiError.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

from trizone.dynamo.errors import ApiError, limit_exceeded, resource_in_use, resource_not_found, validation
from trizone.dynamo.table import Index, KeySchema, ScalarType, Table, Throughput
from trizone.dynamo.throughput_changes import changed_throughput
from trizone.router.tables import table_checks as checks
from trizone.router.tables import warm_throughput
from trizone.router.tables.index_checks import (
    GLOBAL_INDEXES_MAX,
    check_global_keys,
    check_projected,
    check_projection,
    check_units,
)
from trizone.router.tables.index_definitions import index_of
from trizone.router.tables.table_checks import INVALID
from trizone.router.tables.update_rules import occupies_table

ACTIONS = ("Create", "Update", "Delete")


def check_updates(updates: list[dict[str, Any]]) -> None:
    """The checks that do not need the table."""
    names = []
    for update in updates:
        names.append(_action(update)["IndexName"])
    for name in names:
        if names.count(name) > 1:
            raise validation(
                f"{INVALID}Only one global secondary index update per index is allowed simultaneously. Index: {name}"
            )
    if sum("Update" not in update for update in updates) > 1:
        raise _only_one()


def _action(update: Mapping[str, Any]) -> dict[str, Any]:
    """The single action of an index update."""
    given = [update[action] for action in ACTIONS if update.get(action) is not None]
    if not given:
        raise validation(
            f"{INVALID}One of GlobalSecondaryIndexUpdate.Update, GlobalSecondaryIndexUpdate.Create, "
            "GlobalSecondaryIndexUpdate.Delete must not be null"
        )
    if len(given) > 1:
        raise validation(
            f"{INVALID}Only one global secondary index action is allowed per GlobalSecondaryIndexUpdate object"
        )
    action: dict[str, Any] = given[0]
    if "Update" in update and action.get("WarmThroughput") == {}:
        raise validation(
            f"{INVALID}WarmThroughput must have at least one of ReadUnitsPerSecond or WriteUnitsPerSecond specified "
            f"for index: {action['IndexName']}"
        )
    return action


def with_updated_indexes(table: Table, body: Mapping[str, Any], now: float) -> Table:
    """Apply the index updates to the table, which already has its new billing mode."""
    updates: list[dict[str, Any]] = body.get("GlobalSecondaryIndexUpdates") or []
    for update in updates:
        if (wanted := update.get("Create")) is not None:
            table = _with_index(table, wanted, body.get("AttributeDefinitions"))
        elif (wanted := update.get("Delete")) is not None:
            table = _without_index(table, wanted["IndexName"])
        else:
            table = _with_changed_index(table, update["Update"], now)
    return _with_billing(table)


def being_updated(before: Table, after: Table, body: Mapping[str, Any]) -> Table:
    """The table for the UpdateTable response: deleted indexes are still listed, and changed ones are updating."""
    updated = {
        each["Update"]["IndexName"] for each in body.get("GlobalSecondaryIndexUpdates") or () if "Update" in each
    }
    kept = {index.name for index in after.global_indexes}
    shown = [
        msgspec.structs.replace(index, status="UPDATING") if index.name in updated else index
        for index in after.global_indexes
    ]
    shown += [
        msgspec.structs.replace(index, status="DELETING") for index in before.global_indexes if index.name not in kept
    ]
    status = "UPDATING" if occupies_table(body) else after.status
    return msgspec.structs.replace(after, status=status, global_indexes=tuple(shown))


# --- create ---


def _with_index(table: Table, wanted: dict[str, Any], definitions: list[dict[str, Any]] | None) -> Table:
    name, keys = wanted["IndexName"], wanted["KeySchema"]
    if definitions is None:
        raise validation(f"{INVALID}AttributeDefinitions is not specified for index: {name}")
    names = [definition["AttributeName"] for definition in definitions]
    checks.check_index_keys_are_defined([element["AttributeName"] for element in keys], names)
    check_global_keys(keys)
    check_projection(wanted["Projection"])
    _check_units_given(table, name, wanted)
    if any(index.name == name for index in (*table.local_indexes, *table.global_indexes)):
        raise validation("Attempting to create an index which already exists")
    _check_none_under_way(table)
    if len(table.global_indexes) >= GLOBAL_INDEXES_MAX:
        raise limit_exceeded(
            "Subscriber limit exceeded: Number of global secondary indexes exceeds per-table limit of "
            f"{GLOBAL_INDEXES_MAX}"
        )
    index = msgspec.structs.replace(index_of(wanted), status="CREATING")
    check_units(table, index, wanted)
    check_projected([len(each.non_key_attributes) for each in (*table.local_indexes, *table.global_indexes, index)])
    indexes = (*table.global_indexes, index)
    types = {definition["AttributeName"]: definition["AttributeType"] for definition in definitions}
    checks.check_defined_once(names)
    _check_same_types(table, {key: types[key] for key in index.keys.attributes})
    return _with_indexes(table, indexes, types | table.attribute_types)


def _check_same_types(table: Table, new_keys: dict[str, ScalarType]) -> None:
    """A new index cannot give an existing key attribute another type. DynamoDB ignores the definitions that the index
    does not use, whatever their types (the Parity Suite, July 2026)."""
    types = table.attribute_types | new_keys
    for keys in (table.keys, *(index.keys for index in (*table.local_indexes, *table.global_indexes))):
        if any(types[name] != table.attribute_types[name] for name in keys.attributes):
            raise validation(
                f"{INVALID}Attributes cannot be redefined. Please check that your attribute has the same type as "
                f"previously defined. Existing schema: {_schema_text(keys, table.attribute_types)} "
                f"New schema: {_schema_text(keys, types)}"
            )


def _schema_text(keys: KeySchema, types: Mapping[str, str]) -> str:
    elements = [f"{name}:{types[name]}:{'HASH' if name in keys.hash else 'RANGE'}" for name in keys.attributes]
    return "Schema:[" + ", ".join(f"SchemaElement: key{{{element}}}" for element in elements) + "]"


def _check_units_given(table: Table, name: str, wanted: Mapping[str, Any]) -> None:
    throughput = wanted.get("ProvisionedThroughput")
    checks.check_throughput_bounds(throughput)
    if table.billing == "PAY_PER_REQUEST":
        if throughput:
            raise validation(
                f"{INVALID}Neither ReadCapacityUnits nor WriteCapacityUnits can be specified for index: {name} when "
                "BillingMode is PAY_PER_REQUEST"
            )
    elif not throughput:
        raise validation(f"{INVALID}Both ReadCapacityUnits and WriteCapacityUnits must be specified for index: {name}")


def _check_none_under_way(table: Table) -> None:
    if any(index.status in ("CREATING", "DELETING") for index in table.global_indexes):
        raise _only_one()


def _only_one() -> ApiError:
    return limit_exceeded(
        "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table"
    )


# --- delete ---


def _without_index(table: Table, name: str) -> Table:
    _existing(table, name, "delete")
    # An index may be deleted during its backfill.
    if any(index.status == "CREATING" and index.name != name for index in table.global_indexes):
        raise _only_one()
    return _with_indexes(
        table, tuple(index for index in table.global_indexes if index.name != name), table.attribute_types
    )


def _with_indexes(table: Table, indexes: tuple[Index, ...], types: Mapping[str, ScalarType]) -> Table:
    """The table with these global indexes. As on DynamoDB, attribute definitions that no key uses are dropped."""
    used = _used(table, indexes)
    return msgspec.structs.replace(
        table,
        global_indexes=indexes,
        attribute_types={name: kind for name, kind in _in_order(table.attribute_types, types) if name in used},
    )


def _used(table: Table, indexes: Iterable[Index]) -> set[str]:
    names = set(table.keys.attributes)
    for index in (*table.local_indexes, *indexes):
        names.update(index.keys.attributes)
    return names


def _in_order(known: Mapping[str, ScalarType], types: Mapping[str, ScalarType]) -> list[tuple[str, ScalarType]]:
    """The attribute definitions, existing ones first."""
    return [(name, types[name]) for name in known] + [(name, kind) for name, kind in types.items() if name not in known]


def _existing(table: Table, name: str, doing: str) -> Index:
    found = next((index for index in table.global_indexes if index.name == name), None)
    if found is not None:
        return found
    if any(index.name == name for index in table.local_indexes):
        raise validation(f"Cannot {doing} an index that is not a GlobalSecondaryIndex: {name}")
    raise resource_not_found(f"Requested resource not found: Index {name} for table {table.name}")


# --- update ---


def _with_changed_index(table: Table, wanted: dict[str, Any], now: float) -> Table:
    index = _existing(table, wanted["IndexName"], "update")
    if table.billing == "PAY_PER_REQUEST" and not (wanted.get("OnDemandThroughput") or wanted.get("WarmThroughput")):
        raise validation(
            f"{INVALID}The only Updates for index: {index.name} when TableThroughputMode is PAY_PER_REQUEST can be to "
            "OnDemandThroughput, WarmThroughput"
        )
    if index.status == "CREATING":
        raise resource_in_use(
            f"Attempt to change a resource which is still in use: Index is being created: {index.name}"
        )
    changed = _with_ceilings(table, _with_units(table, index, wanted, now), wanted)
    changed = _with_warm_throughput(table, changed, wanted)
    indexes = tuple(changed if each is index else each for each in table.global_indexes)
    return msgspec.structs.replace(table, global_indexes=indexes)


def _with_units(table: Table, index: Index, wanted: dict[str, Any], now: float) -> Index:
    units = wanted.get("ProvisionedThroughput")
    if not units:
        return index
    _check_units_given(table, index.name, wanted)
    read, write = units["ReadCapacityUnits"], units["WriteCapacityUnits"]
    current = index.throughput
    first = current == Throughput()
    throughput = Throughput(read, write) if first else changed_throughput(current, read, write, now, index.name)
    return msgspec.structs.replace(index, throughput=throughput)


def _with_ceilings(table: Table, index: Index, wanted: dict[str, Any]) -> Index:
    ceilings = wanted.get("OnDemandThroughput") or {}
    provisioned = "" if table.billing == "PAY_PER_REQUEST" else "the table BillingMode is PROVISIONED"
    checks.check_on_demand_ceilings(ceilings, provisioned=provisioned, lowest=-1, index=index.name)
    return msgspec.structs.replace(
        index,
        on_demand_read=ceilings.get("MaxReadRequestUnits", index.on_demand_read),
        on_demand_write=ceilings.get("MaxWriteRequestUnits", index.on_demand_write),
    )


def _with_warm_throughput(table: Table, index: Index, wanted: dict[str, Any]) -> Index:
    warm = wanted.get("WarmThroughput") or {}
    warm_throughput.check_change(warm, table, index)
    return msgspec.structs.replace(
        index,
        warm_read=warm.get("ReadUnitsPerSecond", index.warm_read),
        warm_write=warm.get("WriteUnitsPerSecond", index.warm_write),
    )


def _with_billing(table: Table) -> Table:
    """Indexes follow their table's billing mode."""
    if table.billing == "PAY_PER_REQUEST":
        indexes = tuple(
            msgspec.structs.replace(index, throughput=Throughput()) if index.throughput != Throughput() else index
            for index in table.global_indexes
        )
    else:
        for index in table.global_indexes:
            if index.throughput == Throughput():
                raise validation(f"{INVALID}ProvisionedThroughput must be specified for index: {index.name}")
        indexes = tuple(
            msgspec.structs.replace(index, on_demand_read=-1, on_demand_write=-1) for index in table.global_indexes
        )
    return msgspec.structs.replace(table, global_indexes=indexes)
