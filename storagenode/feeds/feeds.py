"""Assembles the reader loop and its consumers.

On each partition that this node leads, the reader loop passes the change rows to *consumers*: global indexes, other
regions and streams. The first two register with the loop in their constructors. Clients pull a stream themselves, so
its consumer only trims old rows.
"""

import asyncio
from collections.abc import Callable
from functools import partial

from trizone.cluster.blocks.scratch import Scratch
from trizone.cluster.requests.executor import Executor
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.feeds.block_fill import BlockFills
from trizone.storagenode.feeds.deleted_items import delete_items
from trizone.storagenode.feeds.feed import Consumer
from trizone.storagenode.feeds.leftovers import delete_leftovers
from trizone.storagenode.feeds.propagation import Propagation
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.feeds.regions import Regions
from trizone.storagenode.feeds.shard_rollover import ShardRollover
from trizone.storagenode.feeds.stream_trimming import open_trimming
from trizone.storagenode.impairment.blame import Blame
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.state.changes.readers import STREAM
from trizone.storagenode.upkeep.stale_items import StaleItemGuard


class Feeds:
    """Everything on a node that follows change rows. `report` asks for an early report to auto-admin.

    Backfills of new indexes keep to a share of the node's time, and sort their rows in the files of `scratch`.
    """

    def __init__(
        self,
        parts: NodeParts,
        requests: Executor,
        report: Callable[[], None],
        scratch: Scratch,
        blame: Blame,
        stale_items: StaleItemGuard,
        rollover: ShardRollover,
    ) -> None:
        settings, clock, replicas = parts.settings, parts.clock, parts.replicas.__iter__
        share = parts.level.shares[NodeJob.OWN_JOBS]
        self.loop = ReaderLoop(clock, replicas, requests, report, share, lambda: parts.space.is_crowded, blame.stops)
        self._delete_leftovers = partial(delete_leftovers, clock, replicas, share)
        self._delete_items = partial(delete_items, clock, replicas, share)
        self.indexes = Propagation(self.loop, clock, requests, BlockFills(requests, parts.tasks, share, scratch))
        self.regions = Regions(self.loop, parts, stale_items, blame.stops)
        trimming = partial(open_trimming, clock, blame.must_yield)
        self.loop.register(STREAM, Consumer(trimming, retention=settings.stream_retention))
        self.rollover = rollover

    async def run(self) -> None:
        """Follow changes until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.loop.run())
            group.create_task(self.rollover.run())
            group.create_task(self._delete_leftovers())
            group.create_task(self._delete_items())
