"""Restores what sends a table's changes out of the cluster, so that none of it sends anything until it is enabled.

Event source mappings and Kinesis destinations are stored as disabled from the start. Replicas in other regions are not
restored. Each is added to the restore's `listing`, with the AWS CLI command that brings it back. *Former* means as it
was in the backup.
"""

import uuid
from collections.abc import Mapping
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from trizone.api.tables.replicas import is_replica, other_replicas_of
from trizone.cluster.catalog.mappings import MAPPINGS, check_room
from trizone.cluster.consumer.progress_table import ProgressTable
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KinesisDestination, Table
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.operator_tools.backup.identifiers import Translation, streams_in
from trizone.operator_tools.backup.listing import AwsCommands, RestoreListing
from trizone.operator_tools.backup.rows import RelayedRows

DISABLED_BY_RESTORE: Final = "A cluster restore has disabled it; enable it to send changes again"

_NO_STREAM = "the backup has no table with its stream"


def disabled_destinations(table: Table, translation: Translation) -> tuple[KinesisDestination, ...]:
    """Return the table's Kinesis destinations with new ARNs. The active one is disabled, and none has records."""
    off = (
        replace(each, status="DISABLED", description=DISABLED_BY_RESTORE) if each.status == "ACTIVE" else each
        for each in table.destinations
    )
    return tuple(replace(each, stream_arn=translation.apply(each.stream_arn), stream=None) for each in off)


def list_destination(former: Table, restored: Table, listing: RestoreListing, aws: AwsCommands) -> None:
    """List the Kinesis destination that the table had, unless it has been changed since the restore."""
    last = restored.destinations[-1] if former.destination and restored.destinations else None
    if last is not None and last.description == DISABLED_BY_RESTORE:
        words = ["enable-kinesis-streaming-destination", "--table-name", restored.name, "--stream-arn", last.stream_arn]
        if last.precision:
            words += ["--enable-kinesis-streaming-configuration"]
            words += [f"ApproximateCreationDateTimePrecision={last.precision}"]
        name = f"{last.stream_arn} of {restored.name}"
        listing.add("Kinesis destination", name, "disabled", "disabled; to enable it:", aws.line("dynamodb", *words))


def list_replicas(former: Table, restored: Table, listing: RestoreListing, aws: AwsCommands) -> None:
    """List the replicas in other regions that the table had, and does not have here."""
    former_regions = (each.region for each in other_replicas_of(former) if is_replica(former, each.region))
    for region in former_regions:
        if region == aws.region or is_replica(restored, region):
            continue
        name = f"{region} of {restored.name}"
        if former.journal is not None:  # it was a strongly consistent global table
            detail = "left out; only an empty table can become strongly consistent, so copy the items into a new one"
            listing.add("replica", name, "left out", detail)
            continue
        updates = msgspec.json.encode([{"Create": {"RegionName": region}}]).decode()
        command = aws.line("dynamodb", "update-table", "--table-name", restored.name, "--replica-updates", updates)
        listing.add("replica", name, "left out", "left out; once that region has no such table, add it:", command)


class MappingRestore:
    """The step of a restore that adds event source mappings.

    `restored` has the restored tables by name. Each UUID that has to change is recorded in `translation`.
    """

    def __init__(self, rows: RelayedRows, restored: Mapping[str, Table], translation: Translation) -> None:
        self._rows = rows
        self._restored = restored
        self._translation = translation

    async def add(self, former: EventSourceMapping, listing: RestoreListing, aws: AwsCommands) -> None:
        """Store the mapping as disabled, unless an earlier run has. Raises ApiError if the outcome is unknown."""
        new = self._translated(former)
        name = f"{new.uuid} ({new.table_name} to {new.function_name})"
        stored = MAPPINGS.get(self._rows.topology.records, new.uuid)
        reason = ""
        if stored is None:
            reason = self._missing_source(former) or await self._store(new)
        if reason:
            # Nothing is missing if its stream had ended before the backup, or its table was created after the time.
            is_wanted = reason != _NO_STREAM and not listing.has("table", former.table_name, "left out")
            listing.add("mapping", name, "failed" if is_wanted else "left out", f"left out, because {reason}")
        elif stored is not None and stored.enabled:
            listing.add("mapping", name, "restored", "restored earlier, and enabled since")
        elif not former.enabled:
            listing.add("mapping", name, "restored", "disabled, as it was in the backup")
        else:
            command = aws.line("lambda", "update-event-source-mapping", "--uuid", new.uuid, "--enabled")
            listing.add("mapping", name, "disabled", "disabled; to enable it:", command)

    def _translated(self, former: EventSourceMapping) -> EventSourceMapping:
        """Return the mapping to store: disabled, and with this cluster's ARNs.

        It keeps its UUID, unless a mapping of another stream has that here. It then gets a derived one, which a
        repeated restore finds and uses again.
        """
        records = self._rows.topology.records
        text = self._translation.apply(msgspec.json.encode(former).decode())
        new = replace(msgspec.json.decode(text, type=EventSourceMapping), enabled=False)
        derived = str(uuid.uuid5(uuid.NAMESPACE_OID, new.uuid + new.stream_arn))  # the same in every run
        holder = MAPPINGS.get(records, new.uuid)
        is_uuid_taken = holder is not None and holder.stream_arn != new.stream_arn
        if MAPPINGS.get(records, derived) or is_uuid_taken:
            self._translation.ids[new.uuid] = derived
            return replace(new, uuid=derived)
        return new

    def _missing_source(self, former: EventSourceMapping) -> str:
        """Return why the mapping has no stream here, or ""."""
        label = next((self._translation.labels.get(each) for each in streams_in(former.stream_arn)), None)
        if label is None:
            return _NO_STREAM
        if (table := self._restored.get(former.table_name)) is None:
            return "its table was not restored"
        return "" if table.stream and table.stream.label == label else "its stream was disabled after the restore"

    async def _store(self, new: EventSourceMapping) -> str:
        """Store the mapping, or return why that is refused. Once enabled, it gets every change since the restore."""
        try:
            check_room(self._rows.topology.records, new)
            await ProgressTable(self._rows, new.uuid).create({})  # its reading progress, with no shard's position yet
            await self._rows.changes.change_record(MAPPINGS, new.uuid, partial(_unless_stored, new))
        except ApiError as error:
            if error.status >= 500:
                raise
            return f"the cluster refuses it: {error.message}"
        return ""


def _unless_stored(new: EventSourceMapping, stored: EventSourceMapping | None) -> EventSourceMapping:
    return stored or new
