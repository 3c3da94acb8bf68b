"""The dialogs that change tables and backups: their fields, and the request that the fields' values make.

Each `ActionForm` describes a dialog for `FormDialog` to draw. Values are passed by position, so the parameters of a
form's `build` follow the order of its fields. A key is always the four values of `_KEY_FIELDS`. Zero provisioned units
mean on-demand capacity. The last argument of `ApiAction` is the table afterwards, which is shown as a template.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any, Final

from trizone.api.tables.vector_checks import DIMENSIONS_MAX, SCHEMA_ELEMENTS_MAX
from trizone.console.model.actions import Action, ApiAction, Json
from trizone.console.model.values import TYPES
from trizone.dynamo.definition.members import attribute_definitions, index_request
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.table import Index, KeySchema, ScalarType, StreamView, Throughput, VectorSpace

VIEWS: Final = {
    "NEW_AND_OLD_IMAGES": "New and old images",
    "NEW_IMAGE": "New image",
    "OLD_IMAGE": "Old image",
    "KEYS_ONLY": "Keys only",
}
ON_DEMAND: Final = "PAY_PER_REQUEST"
PROVISIONED: Final = "PROVISIONED"
LOCAL_INDEXES_MAX: Final = 5
GLOBAL_INDEXES_MAX: Final = 20
DISTANCES: Final = {"COSINE": "Cosine", "EUCLIDEAN": "Euclidean", "DOT_PRODUCT": "Dot product"}


@dataclass(frozen=True)
class FormField:
    """A text field, or a choice among values with their labels."""

    label: str
    default: str = ""
    choices: Mapping[str, str] | None = None
    required: bool = False
    hint: str = ""
    suggestions: Sequence[str] = ()
    when: tuple[str, str] | None = None
    """Another field's label and value. With any other value, this field is hidden and counts as empty."""
    is_wide: bool = False


@dataclass(frozen=True)
class FieldGroup:
    """Fields that the user adds up to `most` times."""

    noun: str
    fields: Sequence[FormField]
    most: int


@dataclass(frozen=True)
class ActionForm:
    """The description of a dialog.

    `build` takes the fields' values in order, then each group's list of values, and may raise ValueError.
    A `warning` marks the action as destructive. The user must type `confirmation`.
    """

    title: str
    build: Callable[..., Action]
    fields: Sequence[FormField] = ()
    warning: str = ""
    confirmation: str = ""
    groups: Sequence[FieldGroup] = ()
    note: str = ""


_KEY_FIELDS: Final = (
    FormField("Partition key", required=True),
    FormField("Partition key type", "S", TYPES),
    FormField("Sort key (optional)"),
    FormField("Sort key type", "S", TYPES),
)
_INDEX_FIELDS: Final = (
    FormField("Index name", required=True),
    FormField("Projection", "ALL", {"ALL": "All attributes", "KEYS_ONLY": "Keys only", "INCLUDE": "Keys and more"}),
)
_INCLUDED: Final = FormField("Other attributes (a, b)", required=True, when=("Projection", "INCLUDE"))
_NEW_NAME: Final = FormField("Name of the new table", required=True)


def capacity_fields(units: Throughput) -> tuple[FormField, ...]:
    """Return the fields for the mode and the read and write units, filled in with a table's or an index's units."""
    modes = {ON_DEMAND: "On demand", PROVISIONED: "Provisioned"}
    return (
        FormField("Capacity", PROVISIONED if units.read else ON_DEMAND, modes, is_wide=True),
        FormField("Read units", str(units.read or 5), required=True, when=("Capacity", PROVISIONED)),
        FormField("Write units", str(units.write or 5), required=True, when=("Capacity", PROVISIONED)),
    )


def provisioned_units(read: str, write: str) -> Throughput:
    """Parse the fields for read and write units. Raises ValueError."""
    return Throughput(whole_number("Read units", read), whole_number("Write units", write))


def whole_number(label: str, text: str, most: int = 10**18) -> int:
    """Parse the field `label` as a number from 1 to `most`. Raises ValueError."""
    if not (found := re.fullmatch(r"0*([1-9][0-9]*)", text.strip())):
        raise ValueError(f"{label} must be a whole number above 0, without separators")
    if len(found[1]) > len(str(most)) or int(found[1]) > most:
        raise ValueError(f"{label} must be at most {most:,}")
    return int(found[1])


def create_table() -> ActionForm:
    """Return the form that creates a table with its indexes."""
    local = (*_INDEX_FIELDS, FormField("Sort key", required=True), _KEY_FIELDS[3], _INCLUDED)
    global_ = (*_INDEX_FIELDS, *_KEY_FIELDS, *capacity_fields(Throughput())[1:], _INCLUDED)
    groups = (
        FieldGroup("local index", local, LOCAL_INDEXES_MAX),
        FieldGroup("global index", global_, GLOBAL_INDEXES_MAX),
    )
    named = FormField("Table name", required=True), FormField("Stream", "", {"": "Off"} | VIEWS)
    return ActionForm("Create table", new_table, (*named, *_KEY_FIELDS, *capacity_fields(Throughput())), groups=groups)


def new_table(name: str, view: Any, *values: Any) -> ApiAction:
    """Build the request of the `create_table` form. The values after the keys may be left out."""
    key, (mode, read, write, local, global_) = values[:4], values[4:] or (ON_DEMAND, "", "", (), ())
    types: dict[str, ScalarType] = {}
    # A local index's values are name, projection, sort key, its type, and included attributes. It gets the table's
    # partition key and type (`key[:2]`), and no units.
    table = TableSpec(
        keys=_key(types, *key),
        local_indexes=tuple(_index(types, *each[:2], *key[:2], *each[2:4], "", "", each[4]) for each in local),
        global_indexes=tuple(_index(types, *each) for each in global_),
        attribute_types=types,
        name=name.strip(),
        billing=mode,
        throughput=provisioned_units(read, write) if mode == PROVISIONED else Throughput(),
        stream_view=view or None,
    )
    return ApiAction("CreateTable", table.request, table)


def _index(types: dict[str, ScalarType], name: str, projection: Any, *values: Any) -> Index:
    """Build an index from the four values of its key, its read and write units, and its included attributes."""
    *key, read, write, included = values
    keys = _key(types, *key)
    units = provisioned_units(read, write) if read or write else Throughput()
    return Index(name.strip(), keys, projection, _included(projection, included), units)


def _included(projection: str, names: str) -> tuple[str, ...]:
    return tuple(each.strip() for each in names.split(",") if each.strip()) if projection == "INCLUDE" else ()


def delete_table(table: TableSpec) -> ActionForm:
    """Return the form that deletes a table once the user has typed its name."""
    action = ApiAction("DeleteTable", {"TableName": table.name})
    return ActionForm("Delete table", lambda: action, (), f"This deletes {table.name} and all its items.", table.name)


def create_index(table: TableSpec) -> ActionForm:
    """Return the form that adds a global index. It asks for units if the table has some."""
    mode, *units = capacity_fields(table.throughput)
    # This form has no Capacity field for the units to depend on.
    units = [replace(each, when=None) for each in units] if mode.default == PROVISIONED else []

    def build(*values: str) -> ApiAction:
        types = dict(table.attribute_types)
        # Without fields for the units, empty ones go before the last value, the included attributes.
        index = _index(types, *values[:-1], *(() if units else ("", "")), values[-1])
        after = replace(table, attribute_types=types, global_indexes=(*table.global_indexes, index))
        return _add_index(after, "GlobalSecondaryIndexUpdates", index)

    note = "This is a global index. A local one can only be created with its table."
    return ActionForm("Create index", build, (*_INDEX_FIELDS, *_KEY_FIELDS, *units, _INCLUDED), note=note)


def create_vector_index(table: TableSpec) -> ActionForm:
    """Return the form that adds a vector index with its search schema."""

    def build(name: str, projection: Any, attribute: str, dimensions: str, *values: Any) -> ApiAction:
        distance, partition, partition_type, included, filters = values
        if table.billing != ON_DEMAND:
            raise ValueError("A vector index needs on-demand capacity, so change the table's capacity first")
        size, types = whole_number("Dimensions", dimensions, DIMENSIONS_MAX), dict(table.attribute_types)
        hashed = _define(types, [(partition, partition_type)] if partition else [])
        space = VectorSpace(attribute, size, distance, hashed + _define(types, filters))
        index = Index(name.strip(), KeySchema(hashed), projection, _included(projection, included), vector=space)
        after = replace(table, attribute_types=types, vector_indexes=(*table.vector_indexes, index))
        return _add_index(after, "VectorIndexUpdates", index)

    fields = (
        *_INDEX_FIELDS,
        FormField("Vector attribute", required=True),
        FormField("Dimensions", required=True),
        FormField("Distance function", "COSINE", DISTANCES, is_wide=True),
        FormField("Partition key (optional)"),
        _KEY_FIELDS[1],
        _INCLUDED,
    )
    of_filter = FormField("Attribute", required=True), FormField("Type", "S", TYPES)
    filters = FieldGroup("filter", of_filter, SCHEMA_ELEMENTS_MAX["INLINE_FILTER"])
    note = "With a partition key, each search covers one of its values. A vector index cannot be changed later."
    return ActionForm("Create vector index", build, fields, groups=[filters], note=note)


def _add_index(after: TableSpec, updates: str, index: Index) -> ApiAction:
    definitions = attribute_definitions(after.attribute_types)
    return update_table(after, {"AttributeDefinitions": definitions, updates: [{"Create": index_request(index)}]})


def delete_index(table: TableSpec, name: str) -> ActionForm:
    """Return the form that deletes a global or vector index."""
    is_vector = name in table.vector_spaces
    updates, reads = ("VectorIndexUpdates", "Searches") if is_vector else ("GlobalSecondaryIndexUpdates", "Queries")
    after = replace(
        table,
        global_indexes=tuple(each for each in table.global_indexes if each.name != name),
        vector_indexes=tuple(each for each in table.vector_indexes if each.name != name),
    )
    action = update_table(after.without_unused_types(), {updates: [{"Delete": {"IndexName": name}}]})
    return ActionForm("Delete index", lambda: action, warning=f"{reads} of {name} will fail.")


def switch_stream(table: TableSpec) -> ActionForm:
    """Return the form that turns the stream on if it is off, and off if it is on."""

    def build(view: StreamView | None = None) -> ApiAction:
        wanted = {"StreamEnabled": True, "StreamViewType": view} if view else {"StreamEnabled": False}
        return update_table(replace(table, stream_view=view), {"StreamSpecification": wanted})

    if table.stream_view:
        return ActionForm("Turn off stream", build, warning="Its consumers get no further records.")
    return ActionForm("Turn on stream", build, [FormField("Records hold", "NEW_AND_OLD_IMAGES", VIEWS)])


def switch_ttl(table: TableSpec) -> ActionForm:
    """Return the form that turns the time to live on or off."""

    def build(attribute: str = "") -> ApiAction:
        wanted = {"Enabled": not table.ttl_attribute, "AttributeName": table.ttl_attribute or attribute}
        request = {"TableName": table.name, "TimeToLiveSpecification": wanted}
        return ApiAction("UpdateTimeToLive", request, replace(table, ttl_attribute=attribute))

    if table.ttl_attribute:
        return ActionForm("Turn off TTL", build)
    warning = "Items are deleted once the Unix time in this attribute has passed."
    return ActionForm("Turn on TTL", build, [FormField("Attribute", required=True)], warning)


def switch_recovery(table: TableSpec) -> ActionForm:
    """Return the form that turns point-in-time recovery on or off."""
    wanted = {"PointInTimeRecoveryEnabled": not table.recovery}
    request = {"TableName": table.name, "PointInTimeRecoverySpecification": wanted}
    action = ApiAction("UpdateContinuousBackups", request, replace(table, recovery=not table.recovery))
    if table.recovery:
        return ActionForm("Turn off recovery", lambda: action, warning="The table's history is deleted.")
    return ActionForm("Turn on recovery", lambda: action)


def create_backup(table: TableSpec) -> ActionForm:
    """Return the form that creates an on-demand backup."""
    return ActionForm(
        "Create backup",
        lambda name: ApiAction("CreateBackup", {"TableName": table.name, "BackupName": name.strip()}),
        [FormField("Backup name", required=True)],
    )


def delete_backup(arn: str) -> ActionForm:
    """Return the form that deletes one backup."""
    action = ApiAction("DeleteBackup", {"BackupArn": arn})
    return ActionForm("Delete backup", lambda: action, warning="A deleted backup cannot be restored.")


def restore_backup(arn: str) -> ActionForm:
    """Return the form that restores a backup into a new table."""
    return ActionForm(
        "Restore backup",
        lambda name: ApiAction("RestoreTableFromBackup", {"TargetTableName": name.strip(), "BackupArn": arn}),
        [_NEW_NAME],
    )


def restore_to_time(table: TableSpec) -> ActionForm:
    """Return the form that restores the table's state at a point in time into a new table."""

    def build(name: str, time: str) -> ApiAction:
        when: Json = {"RestoreDateTime": _unix_time(time)} if time.strip() else {"UseLatestRestorableTime": True}
        names = {"SourceTableName": table.name, "TargetTableName": name.strip()}
        return ApiAction("RestoreTableToPointInTime", names | when)

    return ActionForm("Restore to a time", build, [_NEW_NAME, FormField("Time in UTC (empty: the latest)")])


def _unix_time(text: str) -> float:
    try:
        time = datetime.fromisoformat(text.replace("UTC", "").strip())
    except ValueError:
        raise ValueError("Write the time as 2026-01-31 12:00:00") from None
    return time.replace(tzinfo=time.tzinfo or UTC).timestamp()


def update_table(after: TableSpec, members: Json) -> ApiAction:
    """Return the UpdateTable request with these members, which leaves the table as `after`."""
    return ApiAction("UpdateTable", {"TableName": after.name} | members, after)


def _key(
    types: dict[str, ScalarType], partition: str, partition_type: ScalarType, sort: str, sort_type: ScalarType
) -> KeySchema:
    """Build a key from its four fields, and add its attributes to `types`."""
    return KeySchema(_define(types, [(partition, partition_type)]), _define(types, [(sort, sort_type)] if sort else []))


def _define(types: dict[str, ScalarType], attributes: Sequence[tuple[str, ScalarType]]) -> tuple[str, ...]:
    """Add these names and types to `types`, and return the names. Raises ValueError for a second type."""
    for name, kind in attributes:
        if types.setdefault(name, kind) != kind:
            raise ValueError(f"The attribute {name} has the type {TYPES[types[name]]} in another key")
    return tuple(name for name, _ in attributes)
