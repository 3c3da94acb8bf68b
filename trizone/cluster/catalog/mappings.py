"""The catalog records of event source mappings, with their limits and HTTP paths.

As in AWS Lambda, a mapping sends a table's stream to a function. Its *consumer* is the code that delivers the records.
"""

from typing import Final

from trizone.cluster.catalog.records import RecordKind, Records
from trizone.dynamo.errors import ApiError, limit_exceeded
from trizone.dynamo.triggers.mappings import EventSourceMapping

MAPPINGS: Final = RecordKind("mapping", EventSourceMapping)
"""By UUID."""
MAPPINGS_MAX: Final = 1_000
MAPPING_BYTES_MAX: Final = 64 << 10
ALL_BYTES_MAX: Final = 4 << 20
"""So that filters and tags cannot take the room that tables need in the catalog."""
API_PATH: Final = "/2015-03-31/event-source-mappings"
TAGS_PATH: Final = "/2017-03-31/tags"
HOST_PATH: Final = "/trizone/triggers/"
"""A consumer in another process reaches its stream and progress through a router, at this path plus UUID/METHOD."""


def check_room(records: Records, mapping: EventSourceMapping) -> None:
    """Raises ApiError if storing the mapping would duplicate another, or pass a limit."""
    stored, size = records.get(MAPPINGS.name, {}), len(MAPPINGS.encode(mapping))
    others = [record for uuid, record in stored.items() if uuid != mapping.uuid]
    for other in map(MAPPINGS.value, others):
        if (other.stream_arn, other.function_arn) == (mapping.stream_arn, mapping.function_arn):
            raise ApiError(
                "ResourceConflictException",
                f'The event source arn (" {other.stream_arn} ") and function (" {other.function_name} ") provided '
                f"mapping already exists. Please update or delete the existing mapping with UUID {other.uuid}",
            )
    if len(others) >= MAPPINGS_MAX:
        raise limit_exceeded(f"A cluster may have {MAPPINGS_MAX:,} event source mappings; delete one first.")
    if size > MAPPING_BYTES_MAX:
        raise limit_exceeded(f"A mapping may take {MAPPING_BYTES_MAX >> 10} KiB; shorten its filters or tags.")
    if size + sum(len(other.body) for other in others) > ALL_BYTES_MAX:
        raise limit_exceeded(f"All mappings may take {ALL_BYTES_MAX >> 20} MiB; delete mappings, filters or tags.")
