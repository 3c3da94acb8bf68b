"""The ids of a stream's shards: `shardId-`, the creation time in milliseconds, and a tag for stream and partition.

The Kinesis Client Library's adapter reads a shard's age from the middle part. Storage nodes name a shard by that time,
or by 0 if it is the partition's first. The first shards of a stream without `dated_shards` keep the ids that they were
published under, with the partition's id in place of the time.
"""

import re
from bisect import bisect_right
from collections.abc import Iterable
from typing import Final

from trizone.cluster.catalog.topology import Partition
from trizone.dynamo.checksum import crc32
from trizone.dynamo.table import TableStream

FIRST: Final = 0

_SHARD = re.compile(r"shardId-([0-9]{20})-[0-9a-f]{8}")
_TIME_MAX = 1 << 48


def shard_id(stream: TableStream, partition: int, shard: int) -> str:
    """The id of a partition's shard. A child's id sorts after its parent's."""
    tag = crc32(stream.label.encode())
    if shard == FIRST and not stream.dated_shards:
        return f"shardId-{partition:020d}-{tag:08x}"
    return f"shardId-{shard or stream.enabled_ms:020d}-{(tag ^ partition) & 0xFFFFFFFF:08x}"


def parse_shard_id(text: str, stream: TableStream, partitions: Iterable[Partition]) -> tuple[Partition, int] | None:
    """The partition and shard that an id stands for; only the partition knows whether that shard exists."""
    parts = _SHARD.fullmatch(text)
    if parts is None or int(parts[1]) >= _TIME_MAX:
        return None
    # Rather than invert both formats, build the id of each possible shard and compare.
    candidates = ((partition, shard) for partition in partitions for shard in (FIRST, int(parts[1])))
    return next((each for each in candidates if shard_id(stream, each[0].id, each[1]) == text), None)


def first_after(text: str, stream: TableStream, partition: int) -> int:
    """The lowest shard of the partition whose id would sort after `text`, which may be any text."""
    if shard_id(stream, partition, FIRST) > text:
        return FIRST
    # Ids rise with the shard's time, so this is a binary search over all times.
    return bisect_right(range(_TIME_MAX), text, lo=1, key=lambda shard: shard_id(stream, partition, shard))
