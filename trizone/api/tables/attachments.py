"""Reads and changes *attachments*, the tags and the resource policy of the table or stream that an ARN names.

A table and each of its streams have their own. A stream is identified by its *label*, the time at the end of its ARN.
"""

from collections.abc import Iterator

import msgspec

from trizone.api.tables.stream_definitions import is_readable
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import Attachments, Table

_NONE = Attachments()


def stream_label(arn: str) -> str:
    """Return the label in a stream's ARN, or "" for any other ARN."""
    match arn.split("/", 3):
        case [_, _, "stream", label]:
            return label
    return ""


def stream_owners(topology: Topology, name: str) -> Iterator[Table]:
    """Yield the table of this name, and then the deleted tables that had the name, newest first.

    A deleted table stays in `topology.remains`, because its streams outlive it. It has no name there, so the yielded
    copy gets its former name back.
    """
    if (table := topology.table_named(name)) is not None:
        yield table
    yield from (msgspec.structs.replace(each, name=name) for each in topology.remains if each.deleted_name == name)


def all_stream_owners(topology: Topology) -> dict[str, list[Table]]:
    """Return the `stream_owners` of every name, in one pass over the deleted tables."""
    found = {table.name: [table] for table in filter(None, map(topology.table_named, topology.table_names()))}
    for each in topology.remains:
        found.setdefault(each.deleted_name, []).append(msgspec.structs.replace(each, name=each.deleted_name))
    return found


def stream_owner(topology: Topology, name: str, label: str) -> Table | None:
    """Return the table, deleted or not, that has this stream. The label "*" stands for any."""
    owners = stream_owners(topology, name)
    return next((table for table in owners if label == "*" or any(each.label == label for each in table.streams)), None)


def is_attachable(table: Table, arn: str, now: float) -> bool:
    """Return whether the ARN names the table itself, or one of its streams that is still readable."""
    label = stream_label(arn)
    return not label or any(stream.label == label and is_readable(stream, now) for stream in table.streams)


def attachments_of(table: Table, arn: str) -> Attachments:
    """Return the attachments of the table, or of its stream if the ARN names one."""
    if label := stream_label(arn):
        return table.stream_attachments.get(label, _NONE)
    return Attachments(table.tags, table.resource_policy, table.policy_revision)


def with_attachments(table: Table, arn: str, **changes: object) -> Table:
    """Return the table with these members of `Attachments` changed. Drops the attachments of streams that are gone."""
    label = stream_label(arn)
    if not label:
        return msgspec.structs.replace(table, **changes)
    by_label = {**table.stream_attachments, label: msgspec.structs.replace(attachments_of(table, arn), **changes)}
    kept = {each.label: by_label[each.label] for each in table.streams if by_label.get(each.label, _NONE) != _NONE}
    return msgspec.structs.replace(table, stream_attachments=kept)
