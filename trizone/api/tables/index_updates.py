"""Validates and applies UpdateTable's changes to global and vector indexes, together called *derived* indexes.

A request may create or delete one index, and change the throughput of others.

Messages follow public reports of DynamoDB's responses, most of all DDB-TABLE-137, 152, 160 to 164, 169 and 456,
and for vector indexes AWS's fidelity tests and the answers that ExtendDB recorded in August 2026. All checks raise
ApiError.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

import msgspec

from trizone.api.tables import table_checks as checks
from trizone.api.tables import vector_checks, warm_throughput
from trizone.api.tables.index_checks import (
    GLOBAL_INDEXES_MAX,
    check_global_keys,
    check_projected,
    check_projection,
    check_units,
)
from trizone.api.tables.table_checks import INVALID
from trizone.api.tables.update_rules import creates_or_deletes, occupies_table
from trizone.cluster.catalog.jobs import JOBS, index_job_id
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.definition.members import index_of, used_attributes
from trizone.dynamo.errors import ApiError, limit_exceeded, resource_in_use, resource_not_found, validation
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Index, KeySchema, ScalarType, Table, Throughput, VectorSpace
from trizone.dynamo.throughput_changes import changed_throughput

BUILD_S_MIN = 1.0
"""For how long a new global index counts as under way, although a small one is finished at once."""
ALLOCATION_S_MAX = 60.0
"""A new vector index whose backfill has not begun after this many seconds counts as stuck."""
_IN_USE = "Attempt to change a resource which is still in use: "


class _Kind(NamedTuple):
    """A kind of derived index, as requests and messages name it."""

    shape: str  # its name in the service model
    words: str  # its name in messages
    actions: tuple[str, ...]
    count_max: int

    def updates(self, body: Mapping[str, Any]) -> list[dict[str, Any]]:
        return body.get(f"{self.shape}Updates") or []

    def of(self, table: Table) -> tuple[Index, ...]:
        return table.vector_indexes if self is _VECTOR else table.global_indexes


_GLOBAL = _Kind("GlobalSecondaryIndex", "global secondary index", ("Update", "Create", "Delete"), GLOBAL_INDEXES_MAX)
_VECTOR = _Kind("VectorIndex", "vector secondary index", ("Create", "Delete"), vector_checks.VECTOR_INDEXES_MAX)


def check_updates(body: Mapping[str, Any]) -> None:
    """Validate a request's index updates, as far as that is possible without the table."""
    for kind in (_GLOBAL, _VECTOR):
        names = [_action(kind, update)["IndexName"] for update in kind.updates(body)]
        for name in names:
            if names.count(name) > 1:
                raise validation(
                    f"{INVALID}Only one {kind.words} update per index is allowed simultaneously. Index: {name}"
                )
    defined = [definition["AttributeName"] for definition in body.get("AttributeDefinitions") or ()]
    for update in _VECTOR.updates(body):
        wanted = update.get("Create")
        if not wanted:
            continue
        vector_checks.check_space(wanted)
        vector_checks.check_definitions(wanted, defined)
        check_projection(wanted["Projection"])
    if len(creates_or_deletes(body)) > 1:
        raise only_one_index()


def _action(kind: _Kind, update: Mapping[str, Any]) -> dict[str, Any]:
    """Validate and return the single action of an index update."""
    given = [update[action] for action in kind.actions if update.get(action) is not None]
    if not given:
        members = ", ".join(f"{kind.shape}Update.{action}" for action in kind.actions)
        raise validation(f"{INVALID}One of {members} must not be null")
    if len(given) > 1:
        raise validation(f"{INVALID}Only one {kind.words} action is allowed per {kind.shape}Update object")
    action: dict[str, Any] = given[0]
    if "Update" in update and action.get("WarmThroughput") == {}:
        raise validation(
            f"{INVALID}WarmThroughput must have at least one of ReadUnitsPerSecond or WriteUnitsPerSecond specified "
            f"for index: {action['IndexName']}"
        )
    return action


def with_updated_indexes(table: Table, body: Mapping[str, Any], now: float) -> Table:
    """Apply the index updates to the table, which already has its new billing mode."""
    for kind in (_GLOBAL, _VECTOR):
        for update in kind.updates(body):
            if (wanted := update.get("Create")) is not None:
                table = _with_index(table, kind, wanted, body.get("AttributeDefinitions"))
            elif (wanted := update.get("Delete")) is not None:
                table = _without_index(table, kind, wanted["IndexName"])
            else:
                table = _with_changed_index(table, update["Update"], now)
    vector_checks.check_vector_table(table)
    return _with_billing(table)


def being_updated(before: Table, after: Table, body: Mapping[str, Any]) -> Table:
    """Return the table as UpdateTable's response shows it, with indexes that are DELETING or UPDATING."""
    updated = {each["Update"]["IndexName"] for each in _GLOBAL.updates(body) if "Update" in each}
    kept = {index.name for index in after.derived_indexes}
    shown = [
        msgspec.structs.replace(index, status="UPDATING") if index.name in updated else index
        for index in after.derived_indexes
    ]
    shown += [
        msgspec.structs.replace(index, status="DELETING") for index in before.derived_indexes if index.name not in kept
    ]
    status = "UPDATING" if occupies_table(body) else after.status
    return msgspec.structs.replace(after.with_derived(shown), status=status)


# --- create ---


def _with_index(table: Table, kind: _Kind, wanted: dict[str, Any], definitions: list[dict[str, Any]] | None) -> Table:
    """Validate a Create action, and return the table with the new index."""
    names = [definition["AttributeName"] for definition in definitions or ()]
    if kind is _GLOBAL:
        if definitions is None:
            raise validation(f"{INVALID}AttributeDefinitions is not specified for index: {wanted['IndexName']}")
        _check_new_global(table, wanted, names)
    index = msgspec.structs.replace(index_of(wanted), status="CREATING")
    _check_name_is_free(table, index)
    _check_none_under_way(table)
    if len(kind.of(table)) >= kind.count_max:
        raise limit_exceeded(
            f"Subscriber limit exceeded: Number of {kind.words}es exceeds per-table limit of {kind.count_max}"
        )
    check_units(table, index, wanted)
    check_projected((*table.indexes, index))
    types = {definition["AttributeName"]: definition["AttributeType"] for definition in definitions or ()}
    checks.check_defined_once(names)
    _check_same_types(table, index, types)
    return _with_indexes(table, (*table.derived_indexes, index), types | table.attribute_types)


def _check_new_global(table: Table, wanted: dict[str, Any], defined: list[str]) -> None:
    checks.check_index_keys_are_defined([element["AttributeName"] for element in wanted["KeySchema"]], defined)
    check_global_keys(wanted["KeySchema"])
    check_projection(wanted["Projection"])
    _check_units_given(table, wanted["IndexName"], wanted)


def _check_name_is_free(table: Table, index: Index) -> None:
    for other in table.indexes:
        if other.name != index.name:
            continue
        if index.vector is not None and other.status == "CREATING":
            raise resource_in_use(f"{_IN_USE}Index is being created.  Table: {table.name} Index: {index.name}")
        raise validation("Attempting to create an index which already exists")


def _check_same_types(table: Table, index: Index, given: Mapping[str, ScalarType]) -> None:
    """Check that a new index gives no existing key, filter or vector attribute another type.

    DynamoDB ignores the definitions that the index does not use, whatever their types (the Parity Suite, July 2026).
    """
    known = table.attribute_types
    space = index.vector  # its vector attribute and dimensions; None for a global index
    types = known | {name: given[name] for name in index.defined_attributes}
    for keys in (table.keys, *map(_defining_keys, table.indexes)):
        if any(types[name] != known[name] for name in keys.attributes):
            raise _redefined(_schema_text(keys, known), _schema_text(keys, types))
        if space is not None and space.attribute in keys.attributes:
            raise _redefined(_schema_text(keys, known), _vector_text(space))
    existing_spaces = [each.vector for each in table.vector_indexes if each.vector]
    for other in existing_spaces:
        if other.attribute in index.defined_attributes:
            raise _redefined(_vector_text(other), _schema_text(_defining_keys(index), types))
        if space is not None and space.attribute == other.attribute and space.dimensions != other.dimensions:
            raise _redefined(_vector_text(other), _vector_text(space))


def _redefined(existing: str, new: str) -> ApiError:
    return validation(
        f"{INVALID}Attributes cannot be redefined. Please check that your attribute has the same type as previously "
        f"defined. Existing schema: {existing} New schema: {new}"
    )


def _vector_text(space: VectorSpace) -> str:
    return f"VectorIndexSchema:[VectorAttribute: key{{{space.attribute}:L:{space.dimensions}}}]"


def _defining_keys(index: Index) -> KeySchema:
    """Return the index's typed attributes as a key schema. A vector index's filters count as range attributes."""
    return KeySchema(index.keys.hash, tuple(name for name in index.defined_attributes if name not in index.keys.hash))


def _schema_text(keys: KeySchema, types: Mapping[str, str]) -> str:
    elements = [f"{name}:{types[name]}:{'HASH' if name in keys.hash else 'RANGE'}" for name in keys.attributes]
    return "Schema:[" + ", ".join(f"SchemaElement: key{{{element}}}" for element in elements) + "]"


def _check_units_given(table: Table, name: str, wanted: Mapping[str, Any]) -> None:
    """Check that an index has valid ProvisionedThroughput if its table is provisioned, and otherwise none."""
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
    if any(index.status in ("CREATING", "DELETING") for index in table.derived_indexes):
        raise only_one_index()


def only_one_index() -> ApiError:
    """Return the error for a second index that is to be created or deleted at the same time."""
    return limit_exceeded(
        "Subscriber limit exceeded: Only 1 online index can be created or deleted simultaneously per table",
        Reason.BUSY,
    )


# --- delete ---


def _without_index(table: Table, kind: _Kind, name: str) -> Table:
    """Validate a Delete action, and return the table without the index."""
    gone = _existing(table, kind, name, "delete")
    if kind is _VECTOR and gone.status == "CREATING" and not gone.backfilling:
        raise resource_in_use(
            f"{_IN_USE}Index creation is in resource allocation phase. Retry deletion during backfilling phase or when "
            f"the index is active. Table: {table.name} Index: {name}"
        )
    kept = tuple(index for index in table.derived_indexes if index is not gone)
    # An index may be deleted during its backfill.
    if any(index.status == "CREATING" for index in kept):
        raise only_one_index()
    return _with_indexes(table, kept, table.attribute_types)


def check_table_deletable(table: Table, topology: Topology, now: float) -> None:
    """Refuse to delete a table while a vector index is being added to it, unless that index's allocation is stuck."""
    if table.status == "CREATING":
        return
    for index in table.vector_indexes:
        job = JOBS.get(topology.records, index_job_id(index.table))  # the background job that builds the index
        is_stuck = not index.backfilling and job is not None and abs(now - job.started) > ALLOCATION_S_MAX
        if index.status == "CREATING" and not is_stuck:
            raise _indexes_in_use()


def check_global_indexes_built(table: Table, topology: Topology, now: float) -> None:
    """Refuse to delete a table while a global index is being added to it, or within `BUILD_S_MIN` of the start."""
    if table.status == "CREATING":
        return
    if any(index.status == "CREATING" for index in table.global_indexes) or build_left_s(table, topology, now):
        raise _indexes_in_use()


def build_left_s(table: Table, topology: Topology, now: float) -> float:
    """Return how much longer the table's finished global indexes count as under way, or 0."""
    finished = (index for index in table.global_indexes if index.status != "CREATING")
    jobs = (JOBS.get(topology.records, index_job_id(index.table)) for index in finished)
    # Auto-admin's clock has dated the job. One that lies far in the future must not keep the table.
    ages_s = [now - job.started for job in jobs if job is not None]
    return max((BUILD_S_MIN - age_s for age_s in ages_s if abs(age_s) < BUILD_S_MIN), default=0.0)


def _indexes_in_use() -> ApiError:
    return resource_in_use(f"{_IN_USE}Cannot delete table while indexes are being created, updated, or deleted.")


def _with_indexes(table: Table, indexes: tuple[Index, ...], types: Mapping[str, ScalarType]) -> Table:
    """Return the table with these derived indexes. As on DynamoDB, unused attribute definitions are dropped."""
    changed = table.with_derived(indexes)
    used = used_attributes(changed)
    return msgspec.structs.replace(
        changed, attribute_types={name: kind for name, kind in _in_order(table.attribute_types, types) if name in used}
    )


def _in_order(known: Mapping[str, ScalarType], types: Mapping[str, ScalarType]) -> list[tuple[str, ScalarType]]:
    """Return the attribute definitions, existing ones first."""
    return [(name, types[name]) for name in known] + [(name, kind) for name, kind in types.items() if name not in known]


def _existing(table: Table, kind: _Kind, name: str, doing: str) -> Index:
    """Return the index of this kind and name, or raise ApiError. `doing` is the verb for the message."""
    found = next((index for index in kind.of(table) if index.name == name), None)
    if found is not None:
        return found
    if any(index.name == name for index in table.indexes):
        raise validation(f"Cannot {doing} an index that is not a {kind.shape}: {name}")
    raise resource_not_found(f"Requested resource not found: Index {name} for table {table.name}")


# --- update ---


def _with_changed_index(table: Table, wanted: dict[str, Any], now: float) -> Table:
    """Validate an Update action, and return the table with the index's new throughput."""
    index = _existing(table, _GLOBAL, wanted["IndexName"], "update")
    if table.billing == "PAY_PER_REQUEST" and not (wanted.get("OnDemandThroughput") or wanted.get("WarmThroughput")):
        raise validation(
            f"{INVALID}The only Updates for index: {index.name} when TableThroughputMode is PAY_PER_REQUEST can be to "
            "OnDemandThroughput, WarmThroughput"
        )
    if index.status == "CREATING":
        raise resource_in_use(f"{_IN_USE}Index is being created: {index.name}")
    changed = warm_throughput.with_requested_units(_with_units(table, index, wanted, now), table, wanted)
    indexes = tuple(changed if each is index else each for each in table.global_indexes)
    return msgspec.structs.replace(table, global_indexes=indexes)


def _with_units(table: Table, index: Index, wanted: dict[str, Any], now: float) -> Index:
    """Return the index with the requested ProvisionedThroughput, if there is one."""
    units = wanted.get("ProvisionedThroughput")
    if not units:
        return index
    _check_units_given(table, index.name, wanted)
    read, write = units["ReadCapacityUnits"], units["WriteCapacityUnits"]
    current = index.throughput
    first = current == Throughput()  # it had no units, because the table was on demand
    throughput = Throughput(read, write) if first else changed_throughput(current, read, write, now, index.name)
    return msgspec.structs.replace(index, throughput=throughput)


def _with_billing(table: Table) -> Table:
    """Clear the indexes' settings that do not fit the table's billing mode, and require units if it is provisioned."""
    if table.billing == "PAY_PER_REQUEST":
        indexes = tuple(
            msgspec.structs.replace(index, throughput=Throughput()) if index.throughput != Throughput() else index
            for index in table.global_indexes
        )
    else:
        for index in table.global_indexes:
            if index.throughput == Throughput():
                raise validation(f"{INVALID}ProvisionedThroughput must be specified for index: {index.name}")
        # -1 means that there is no on-demand maximum.
        indexes = tuple(
            msgspec.structs.replace(index, on_demand_read=-1, on_demand_write=-1) for index in table.global_indexes
        )
    return msgspec.structs.replace(table, global_indexes=indexes)
