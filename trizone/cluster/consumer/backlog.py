"""How far a mapping is behind, from its stored progress. It needs no running consumer."""

from __future__ import annotations

from trizone.cluster.consumer.ports import Host, Listing
from trizone.dynamo.triggers.batches import Record
from trizone.dynamo.triggers.cursor import FINISHED, ShardCursor
from trizone.dynamo.triggers.progress import Progress


async def first_waiting(host: Host, progress: Progress, listing: Listing) -> list[Record]:
    """Of each listed shard, the first record that is not over and that existed at the listing. Raises ApiError.

    With a fixed listing, an empty result means that all writes before it are handled.
    """
    cursor, heads = ShardCursor(progress.positions), {shard.id: shard.head for shard in listing.shards}
    cursor.update(listing.shards)
    found = []
    for shard, position in cursor.unfinished().items():
        if (head := heads.get(shard)) is not None and (head == FINISHED or position < head):
            records = (await host.read(shard, position, 1)).records
            found += [record for record in records if head == FINISHED or record.sequence < head]
    return found
