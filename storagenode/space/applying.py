"""Applies committed entries to a store whose disk may be full."""

from __future__ import annotations

from collections.abc import Sequence

from trizone.replication.messages import Entry
from trizone.storagenode.core.store_errors import StoreFull
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.state.partition import PartitionMachine


def apply_entries(partition: PartitionMachine, entries: Sequence[Entry], space: DiskSpace, *, leads: bool) -> None:
    """As `PartitionMachine.apply`. Reads wait for a leader's store, so it may use the ballast but for a quarter."""
    try:
        partition.apply(entries)
    except StoreFull as error:
        space.write_failed(error)
        ballast = space.ballast
        keep = ballast.size // 4  # for DeleteTable and the next start
        if not leads or ballast.busy or ballast.held <= keep:
            raise
        with ballast.borrow(keep):
            partition.apply([entry for entry in entries if entry.position > partition.applied.position])
