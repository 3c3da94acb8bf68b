"""How far a mapping is behind, from its stored progress. It needs no running consumer.

A *mapping* sends a table's stream to a function. Test helpers use this to wait until it has caught up. Its progress has
a position for each shard, where delivery goes on. A listed shard's `head` is the position after its newest record, or
`FINISHED` if it is closed. Positions are texts that compare with the records' sequence numbers.
"""

from __future__ import annotations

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
        pages = await asyncio.gather(*(host.read(shard, at, 1) for shard, at, _ in some), return_exceptions=True)
        for (_, _, head), page in zip(some, pages, strict=True):
            if isinstance(page, BaseException):
                raise page
            found += [record for record in page.records if head == FINISHED or record.sequence < head]
    return found
