"""Applies committed entries to a store whose disk may be full.

The *ballast* is a file that reserves disk space for such emergencies. `size` is its full size, and `held` what is left
of it. `borrow(keep)` shrinks it to `keep` bytes for a block of code, and then takes back what is still free.
"""

from __future__ import annotations

from collections.abc import Sequence

from trizone.replication.messages import Entry
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.state.partition import PartitionMachine


def apply_entries(partition: PartitionMachine, entries: Sequence[Entry], space: DiskSpace, *, leads: bool) -> None:
    """Apply the entries, or raise StoreFull.

    Reads wait for a leader's store. So if the replica `leads`, it tries again with up to three quarters of the ballast,
    unless another thread is using that.
    """
    try:
        partition.apply(entries)
    except StoreFull as error:
        space.write_failed(error)
        ballast = space.ballast
        keep = ballast.size // 4  # for DeleteTable and the next start
        if not leads or ballast.busy or ballast.held <= keep:
            raise
        with ballast.borrow(keep):  # the first try may have applied some of the entries
            partition.apply([entry for entry in entries if entry.position > partition.applied.position])
