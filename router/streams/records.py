"""Stream records as GetRecords shows them."""

from hashlib import blake2b
from typing import Any

import orjson

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import TableStream
from trizone.router.streams.identifiers import sequence_number

EVENT_VERSION = "1.1"
EVENT_SOURCE = "aws:dynamodb"
SERVICE_IDENTITY = {"PrincipalId": "dynamodb.amazonaws.com", "Type": "Service"}
"""The identity on the service's own writes. The wire uses the model's names; Lambda events spell them differently."""

_EVENTS = {
    storage_pb2.StreamRecord.INSERT: "INSERT",
    storage_pb2.StreamRecord.MODIFY: "MODIFY",
    storage_pb2.StreamRecord.REMOVE: "REMOVE",
}


def shown_record(record: storage_pb2.StreamRecord, stream: TableStream, partition: int, region: str) -> dict[str, Any]:
    """The record, ready for orjson. Items pass through as raw bytes."""
    change: dict[str, Any] = {
        "ApproximateCreationDateTime": record.time_ms // 1000,
        "Keys": orjson.Fragment(record.keys),
    }
    if new_image := record.new_image:  # each access copies the bytes
        change["NewImage"] = orjson.Fragment(new_image)
    if old_image := record.old_image:
        change["OldImage"] = orjson.Fragment(old_image)
    sequence = change["SequenceNumber"] = sequence_number((record.position, record.number))
    change["SizeBytes"], change["StreamViewType"] = record.size, stream.view
    shown: dict[str, Any] = {
        "eventID": event_id(stream, partition, sequence),
        "eventName": _EVENTS[record.event],
        "eventVersion": EVENT_VERSION,
        "eventSource": EVENT_SOURCE,
        "awsRegion": region,
        "dynamodb": change,
    }
    if record.by_service:
        shown["userIdentity"] = SERVICE_IDENTITY
    return shown


def event_id(stream: TableStream, partition: int, sequence: str) -> str:
    """32 hexadecimal digits, always the same for one record and different for all others."""
    return blake2b(f"{stream.label} {partition} {sequence}".encode(), digest_size=16).hexdigest()
