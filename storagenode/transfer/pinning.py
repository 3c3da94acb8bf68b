"""Pins a replica's file for a peer, and decides what an error in reading it means."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from trizone.storagenode.core.store_errors import DAMAGE, StoreError, is_system_call_error
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.pins import bound_reader
from trizone.storagenode.replicas.walking import RowsDamaged

_log = logging.getLogger(__name__)


class FilePin:
    """The present state of a replica's file. No compaction or encryption replaces the file until `release`."""

    def __init__(self, parts: NodeParts, hosted: HostedReplica) -> None:
        """Raises StoreError, OSError."""
        self.hosted = hosted
        self.file = hosted.store.pin()
        self.bound = bound_reader(parts, hosted, self.release)
        self._run = parts.executor.run
        hosted.lifecycle.unverified_copies.add(self)

    async def read(self, number: int) -> bytes:
        """Return a piece. Raises as `PinnedFile` does."""
        piece = await self._run(partial(self.file.piece, number))
        self.bound.advanced((number + 1) / self.file.pieces)
        return piece

    def release(self) -> None:
        """End the pin. It may be repeated."""
        self.file.close()
        self.bound.close()
        self.hosted.lifecycle.unverified_copies.discard(self)


@contextmanager
def reporting_failure(hosted: HostedReplica) -> Iterator[None]:
    """End the block at any error in reading the replica's store. Damage starts a repair."""
    try:
        yield
    except RowsDamaged as error:
        hosted.found_damage(error.__cause__ or error)
    except (OSError, StoreError, *DAMAGE) as error:
        if hosted.dropped or not hosted.health.has_intact_rows:
            return
        if isinstance(error, DAMAGE) and not is_system_call_error(error):
            hosted.found_damage(error)
        else:
            _log.warning("partition %d cannot send its file now: %s", hosted.partition_id, error)
    except Exception as error:
        hosted.contain(ReplicaWork.SNAPSHOT, error)
