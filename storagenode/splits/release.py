"""Gives a sealed replica's disk space back once its children no longer depend on it.

A split *seals* (closes) the parent partition and copies its items to two children. The parent stays for a while, as
streams and indexes still read its *change rows*, the record of its writes. So it *releases* its items, and keeps only
those rows and its metadata. `lineage.released_at` is the log position at which it did so, or 0 before that.

`participant.py` calls `secure`, `shrink_store` and `shrink_snapshot` in this order, each until it succeeds. It keeps
the result of `secure` in `parent.splitting.children_durable`.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

from trizone.cluster.key_range import ALL_KEYS
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.live_copy import Destination, LiveCopies, LiveCopy
from trizone.storagenode.replicas.replacing.replacer import Replacement
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.state.lineage import release_batch
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import Staged

KEPT: Final = frozenset({layout.META, layout.CHANGE})
"""The kinds of rows that a released replica keeps."""


class Release:
    """The steps, in order: durable states of the children, a store without their rows, and a snapshot of that store."""

    def __init__(self, parts: NodeParts, copies: LiveCopies, copier: SnapshotCopier) -> None:
        self._copies = copies
        self._copier = copier
        self._custody = parts.custody
        self._replacer = parts.replacer

    async def secure(self, children: Sequence[HostedReplica]) -> bool:
        """Give each child a snapshot or a relied-on checkpoint. Return whether all could do without their parent."""
        for child in children:
            if not self._base_position(child):
                await self._renew_base(child)
        return self.are_secure(children)

    def are_secure(self, children: Sequence[HostedReplica]) -> bool:
        """Return whether each child has a state of its own that would survive a power cut."""
        return all(map(self._base_position, children))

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

    async def shrink_snapshot(self, parent: HostedReplica) -> bool:
        """Replace a snapshot that may hold the children's rows. Return False only if that was tried and failed."""
        if self.is_complete(parent) or self.needs_entry(parent):
            return True
        await self._renew_base(parent)
        return self.is_complete(parent)

    def needs_entry(self, parent: HostedReplica) -> bool:
        """Return whether the leader must log another entry before the shrunken store can have a snapshot.

        Snapshots are named by position and never change, and one of the full store may exist at this position.
        """
        return parent.partition.applied.position == parent.partition.lineage.released_at

    def is_complete(self, parent: HostedReplica) -> bool:
        """Whether the children are durable, and neither the store nor the snapshot holds their rows."""
        released_at = parent.partition.lineage.released_at
        return parent.splitting.children_durable and 0 < released_at < self._base_position(parent)

    async def _renew_base(self, hosted: HostedReplica) -> None:
        bases = self._copier.bases
        await (bases.secure(hosted) if bases.releases_log(hosted) else self._copier.take(hosted))

    def _base_position(self, hosted: HostedReplica) -> int:
        """Return the position of the newest state that would survive a power cut; 0 if there is none."""
        return 0 if hosted.dropped else self._custody.base_position(hosted)


async def _finish(parent: HostedReplica, copy: LiveCopy) -> Staged | None:
    """Mark the copy as released and return it. Return None if entries wait to be applied: the swap would lose them."""
    parent.applying.flush()
    copy.check()
    return None if parent.applying.entries or parent.applying.held else copy.finish(release_batch(parent.store))
