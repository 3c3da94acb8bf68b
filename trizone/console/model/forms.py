"""The dialogs that change tables and backups: their fields, and the request that the fields' values make."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Final

from trizone.console.model.actions import ApiAction, Json, TableDefinition
from trizone.console.model.values import TYPES

VIEWS: Final = {
    "NEW_AND_OLD_IMAGES": "New and old images",
    "NEW_IMAGE": "New image",
    "OLD_IMAGE": "Old image",
    "KEYS_ONLY": "Keys only",
}


@dataclass(frozen=True)
class FormField:
    """A text field, or a choice among values with their labels."""

    label: str
    default: str = ""
    choices: Mapping[str, str] | None = None
    required: bool = False


@dataclass(frozen=True)
class ActionForm:
    """`build` takes the fields' values in order, and may raise ValueError. The user must type `confirmation`."""

    title: str
    build: Callable[..., ApiAction]
    fields: Sequence[FormField] = ()
    warning: str = ""
    confirmation: str = ""


_KEY_FIELDS: Final = (
    FormField("Partition key", required=True),
    FormField("Partition key type", "S", TYPES),
    FormField("Sort key (optional)"),
    FormField("Sort key type", "S", TYPES),
)
_NEW_NAME: Final = FormField("Name of the new table", required=True)


def create_table() -> ActionForm:
    """An on-demand table."""

    def build(name: str, view: str, *key: str) -> ApiAction:
        schema, types = _key(*key)
        request: Json = {"TableName": name.strip(), "BillingMode": "PAY_PER_REQUEST", "KeySchema": schema}
        request |= {"AttributeDefinitions": _definitions(types)} | (_stream(view) if view else {})
        return ApiAction("CreateTable", request, TableDefinition(request))

    fields = (FormField("Table name", required=True), FormField("Stream", "", {"": "Off"} | VIEWS), *_KEY_FIELDS)
    return ActionForm("Create table", build, fields)


def delete_table(table: TableDefinition) -> ActionForm:
    """Asks for the table's name."""
    action = ApiAction("DeleteTable", {"TableName": table.name})
    return ActionForm("Delete table", lambda: action, (), f"This deletes {table.name} and all its items.", table.name)


def create_index(table: TableDefinition) -> ActionForm:
    """A global index, with the table's capacity if that is provisioned."""

    def build(name: str, projection: str, *key: str) -> ApiAction:
        schema, types = _key(*key)
        index: Json = {"IndexName": name.strip(), "KeySchema": schema, "Projection": {"ProjectionType": projection}}
        if units := table.request.get("ProvisionedThroughput"):
            index["ProvisionedThroughput"] = units
        defined: Json = {"AttributeDefinitions": _definitions(table.types | types)}
        after = defined | {"GlobalSecondaryIndexes": [*table.global_indexes, index]}
        return _update(table, defined | {"GlobalSecondaryIndexUpdates": [{"Create": index}]}, after)

    projection = FormField("Projection", "ALL", {"ALL": "All attributes", "KEYS_ONLY": "Keys only"})
    return ActionForm("Create index", build, (FormField("Index name", required=True), projection, *_KEY_FIELDS))


def delete_index(table: TableDefinition, name: str) -> ActionForm:
    """A global index."""
    types = {key: kind for index in ("", *table.indexes) if index != name for key, kind in table.key(index).items()}
    kept = [each for each in table.global_indexes if each["IndexName"] != name]
    after = {"GlobalSecondaryIndexes": kept, "AttributeDefinitions": _definitions(types)}
    action = _update(table, {"GlobalSecondaryIndexUpdates": [{"Delete": {"IndexName": name}}]}, after)
    return ActionForm("Delete index", lambda: action, warning=f"Queries of {name} will fail.")


def switch_stream(table: TableDefinition) -> ActionForm:
    """Turns the stream on if it is off, and off if it is on."""
    if "StreamSpecification" in table.request:
        action = _update(table, {"StreamSpecification": {"StreamEnabled": False}}, {"StreamSpecification": None})
        return ActionForm("Turn off stream", lambda: action, warning="Its consumers get no further records.")
    fields = [FormField("Records hold", "NEW_AND_OLD_IMAGES", VIEWS)]
    return ActionForm("Turn on stream", lambda view: _update(table, _stream(view), _stream(view)), fields)


def switch_ttl(table: TableDefinition) -> ActionForm:
    """The same for time to live."""

    def build(attribute: str = "") -> ApiAction:
        wanted = {"Enabled": not table.ttl_attribute, "AttributeName": table.ttl_attribute or attribute}
        request = {"TableName": table.name, "TimeToLiveSpecification": wanted}
        return ApiAction("UpdateTimeToLive", request, replace(table, ttl_attribute=attribute))

    if table.ttl_attribute:
        return ActionForm("Turn off TTL", build)
    warning = "Items are deleted once the Unix time in this attribute has passed."
    return ActionForm("Turn on TTL", build, [FormField("Attribute", required=True)], warning)


def switch_recovery(table: TableDefinition) -> ActionForm:
    """The same for point-in-time recovery."""
    wanted = {"PointInTimeRecoveryEnabled": not table.recovery}
    request = {"TableName": table.name, "PointInTimeRecoverySpecification": wanted}
    action = ApiAction("UpdateContinuousBackups", request, replace(table, recovery=not table.recovery))
    if table.recovery:
        return ActionForm("Turn off recovery", lambda: action, warning="The table's history is deleted.")
    return ActionForm("Turn on recovery", lambda: action)


def create_backup(table: TableDefinition) -> ActionForm:
    """An on-demand backup."""
    return ActionForm(
        "Create backup",
        lambda name: ApiAction("CreateBackup", {"TableName": table.name, "BackupName": name.strip()}),
        [FormField("Backup name", required=True)],
    )


def delete_backup(arn: str) -> ActionForm:
    """Deletes one backup."""
    action = ApiAction("DeleteBackup", {"BackupArn": arn})
    return ActionForm("Delete backup", lambda: action, warning="A deleted backup cannot be restored.")


def restore_backup(arn: str) -> ActionForm:
    """Restores into a new table."""
    return ActionForm(
        "Restore backup",
        lambda name: ApiAction("RestoreTableFromBackup", {"TargetTableName": name.strip(), "BackupArn": arn}),
        [_NEW_NAME],
    )


def restore_to_time(table: TableDefinition) -> ActionForm:
    """Restores into a new table."""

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


def _update(table: TableDefinition, members: Json, after: Json) -> ApiAction:
    request = {name: value for name, value in (table.request | after).items() if value}
    return ApiAction("UpdateTable", {"TableName": table.name} | members, replace(table, request=request))


def _key(partition: str, partition_type: str, sort: str, sort_type: str) -> tuple[list[Json], dict[str, str]]:
    parts = [(partition, "HASH", partition_type), (sort, "RANGE", sort_type)][: 2 if sort else 1]
    schema = [{"AttributeName": name, "KeyType": role} for name, role, _ in parts]
    return schema, {name: kind for name, _, kind in parts}


def _definitions(types: Mapping[str, str]) -> list[Json]:
    return [{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()]


def _stream(view: str) -> Json:
    return {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": view}}
