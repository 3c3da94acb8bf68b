"""Gives a sealed replica's disk space back once its children no longer depend on it.

The sealed parent stays for a while, as streams and indexes still read its change rows. So it *releases* its items, and
keeps only those rows and its metadata. `lineage.released_at` is the log position at which it did so, or 0 before that.

`participant.py` calls `secure`, `shrink_store` and `await_checkpoints` in this order, each until it succeeds. It keeps
the result of `secure` in `parent.splitting.children_durable`.
"""

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final

from trizone.cluster.key_range import ALL_KEYS
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.live_copy import Destination, LiveCopies, LiveCopy
from trizone.storagenode.replicas.replacing.replacer import Replacement
from trizone.storagenode.state.lineage import release_batch
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.custody import base_position, is_settled
from trizone.storagenode.storage.swap import Staged

KEPT: Final = frozenset({layout.META, layout.CHANGE})
"""The kinds of rows that a released replica keeps."""
CHECKPOINT_TIMEOUT_S: Final = 5.0
POLL_INTERVAL_S: Final = 0.05


class Release:
    """The steps, in order: checkpoints of the children, a store without their rows, and a checkpoint of that store."""

    def __init__(self, parts: NodeParts, copies: LiveCopies) -> None:
        self._copies = copies
        self._guard = parts.guard
        self._replacer = parts.replacer

    async def secure(self, children: Sequence[HostedReplica]) -> bool:
        """Wait for the children's first checkpoints. Return whether all could do without their parent."""
        await self.await_checkpoints(children)
        return self.are_secure(children)

    def are_secure(self, children: Sequence[HostedReplica]) -> bool:
        """Return whether each child has a state of its own that would survive a power cut, and an older release."""
        return self._guard.is_upgraded and all(not each.dropped and base_position(each.store) for each in children)

    async def await_checkpoints(self, replicas: Sequence[HostedReplica]) -> bool:
        """Wait a while until these replicas' new stores are durable, and return whether they are."""
        for _ in range(round(CHECKPOINT_TIMEOUT_S / POLL_INTERVAL_S)):
            if all(each.dropped or is_settled(each.store) for each in replicas):
                return True
            if any(each.needs_repair for each in replicas):  # a child may need its parent's rows again
                return False
            await asyncio.sleep(POLL_INTERVAL_S)
        return False

    async def shrink_store(self, parent: HostedReplica) -> None:
        """Replace the store with a copy of its metadata and change rows. Raises OSError, StoreError."""
        assert parent.splitting.children_durable, "the only durable copy of the children's rows would be deleted"
        destination = Destination(parent.partition_id, parent.replica.replica, ALL_KEYS)
        async with self._copies.open(parent, [destination], KEPT) as copy:
            while not copy.rows.complete:
                await copy.advance()
            build = partial(_finish, parent, copy)
            await self._replacer.replace(
                parent, Replacement(Cause.PARENT, build, lambda: parent.partition.split is not None)
            )

    def is_complete(self, parent: HostedReplica) -> bool:
        """Whether the children are durable, and no generation of the store holds their rows."""
        is_released = parent.partition.lineage.released_at > 0 and is_settled(parent.store)
        return parent.splitting.children_durable and is_released and not parent.dropped


async def _finish(parent: HostedReplica, copy: LiveCopy) -> Staged | None:
    """Mark the copy as released and return it. Return None if entries wait to be applied: the swap would lose them."""
    parent.applying.flush()
    copy.check()
    return None if parent.applying.entries or parent.applying.held else copy.finish(release_batch(parent.store))
