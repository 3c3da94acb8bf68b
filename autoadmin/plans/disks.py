"""Estimates how close the storage nodes' disks are to filling up. Pure.

A disk should keep a *margin* free, and its *headroom* is its free space as a multiple of that margin. Below 1 the disk
is *filling*, and replicas move off it. Replicas move to it only while `HEADROOM_WANTED` remains, so none moves back.
"""

from dataclasses import dataclass
from math import inf

from trizone.autoadmin.plans.view import View

MARGIN_SHARE = 0.15
"""The margin is at most this share of the disk."""
MARGIN_BYTES_MIN = 1 << 30
"""Within that share, the margin lets the nodes' data double, and is at least this. So a large disk that other programs
have mostly filled still takes small tables."""
HEADROOM_WANTED = 4 / 3
AMPLIFICATION = 3
"""Bytes on disk for each byte of items: the store with its partly filled pages, the snapshot and the log."""
ITEM_OVERHEAD_BYTES = 100
"""What DynamoDB adds to each item's size for storage."""


def footprint(size: int, items: int = 0) -> int:
    """Return a high estimate of the disk space that a replica takes."""
    return AMPLIFICATION * (size + ITEM_OVERHEAD_BYTES * items)


@dataclass(eq=False)
class _Disk:
    """One disk, which several nodes may share. All values are bytes; `added` is a supposed change of its data."""

    size: int
    free: int  # without the reserve, but with the trash, which nodes delete when they need the space
    data: int = 0  # the footprint of its replicas
    incoming: int = 0  # with `outgoing`: the footprints of the moves under way
    outgoing: int = 0

    def margin(self, added: int) -> float:
        return min(MARGIN_SHARE * self.size, max(self.data + added, MARGIN_BYTES_MIN))

    def headroom(self, added: int) -> float:
        return (self.free - added) / self.margin(added)


class Disks:
    """The reported disks, and the moves that will change them."""

    def __init__(self, view: View) -> None:
        self._of: dict[int, _Disk] = {}  # by node id; nodes that report the same `disk_id` share one object
        by_id: dict[str | int, _Disk] = {}
        for node, seen in view.nodes.items():
            if (report := seen.report).disk_size:
                new = _Disk(report.disk_size, report.disk_free - report.disk_reserve)
                disk = self._of[node] = by_id.setdefault(report.disk_id or node, new)
                disk.free += report.trash_bytes
                disk.data += footprint(sum(seen.sizes.values()))

    def expect(self, node: int, added: int) -> None:
        """Count the footprint of a replica that is to join the node or, if negative, to leave it."""
        if (disk := self._of.get(node)) is not None:
            disk.incoming += max(added, 0)
            disk.outgoing -= min(added, 0)

    def excess(self, node: int) -> float:
        """Return how many more bytes must leave the node's disk; 0 unless it is filling."""
        if (disk := self._of.get(node)) is None:
            return 0
        added = disk.incoming - disk.outgoing
        return max(0, disk.margin(added) - (disk.free - added))

    def filling(self) -> frozenset[int]:
        """Return the nodes whose disks are filling."""
        return frozenset(filter(self.excess, self._of))

    def allows(self, source: int, target: int, added: int) -> bool:
        """Return whether a move leaves the target's disk enough headroom.

        One within a disk needs only the space for a second copy, beside those of the other moves under way.
        """
        is_within = self._of.get(source) is self._of.get(target)
        return self._headroom_with(target, added) >= (0 if is_within else HEADROOM_WANTED)

    def relieves(self, source: int, target: int, added: int) -> bool:
        """Return whether a move off a filling disk goes to another, which stays clearly better off than that one is."""
        disk = self._of[source]
        if self._of.get(target) in (None, disk):
            return False
        # The target must keep the same lead over the source that `HEADROOM_WANTED` has over the threshold of 1.
        wanted = max(0, disk.headroom(disk.incoming - disk.outgoing)) + HEADROOM_WANTED - 1
        return self._headroom_with(target, added) >= wanted

    def _headroom_with(self, node: int, added: int) -> float:
        disk = self._of.get(node)
        return inf if disk is None else disk.headroom(disk.incoming + added)
