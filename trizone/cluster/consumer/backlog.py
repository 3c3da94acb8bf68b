"""How far a mapping is behind, from its stored progress. It needs no running consumer.

A *mapping* sends a table's stream to a function. Test helpers use this to wait until it has caught up. Its progress has
a position for each shard, where delivery goes on. A listed shard's `head` is the position after its newest record, or
`FINISHED` if it is closed. Positions are texts that compare with the records' sequence numbers.
"""

import asyncio
from typing import Final

from trizone.cluster.consumer.ports import Host, Listing
from trizone.dynamo.triggers.batches import Record
from trizone.dynamo.triggers.cursor import FINISHED, ShardCursor
from trizone.dynamo.triggers.progress import MappingProgress

READS_AT_ONCE: Final = 16


async def first_waiting(host: Host, progress: MappingProgress, listing: Listing) -> list[Record]:
    """Return each shard's first record that awaits delivery and existed when `listing` was taken. Raises ApiError.

    With a fixed listing, an empty result means that all writes before it are handled.
    """
    cursor, heads = ShardCursor(progress.positions), {shard.id: shard.head for shard in listing.shards}
    cursor.update(listing.shards)
    behind = [
        (shard, position, head)
        for shard, position in cursor.unfinished().items()
        if (head := heads.get(shard)) is not None and (head == FINISHED or position < head)
    ]
    found = []
    for start in range(0, len(behind), READS_AT_ONCE):
        some = behind[start : start + READS_AT_ONCE]
        for first in await asyncio.gather(*(_first(host, *each) for each in some), return_exceptions=True):
            if isinstance(first, BaseException):
                raise first
            found += first
    return found


async def _first(host: Host, shard: str, position: str, head: str) -> list[Record]:
    """Return the shard's first record from `position` on, if that lies before `head`. Raises ApiError.

    A page may be empty although records follow, as when a trim overtakes the read. The next read then passes that trim.
    """

    def is_before_head(place: str) -> bool:
        return place != FINISHED and (head == FINISHED or place < head)

    while True:
        page = await host.read(shard, position, 1)
        if page.records or page.at_head or not is_before_head(page.next):
            return [record for record in page.records if is_before_head(record.sequence)]
        position = page.next
