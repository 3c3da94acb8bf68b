"""Verifies a replica's own store on behalf of a peer that has fetched its file.

A peer that has found the file damaged may be at fault itself, so only this check condemns the store. A peer without the
encryption keys cannot verify the rows at all, and waits for the verdict of this one.
"""

import logging
from dataclasses import dataclass
from functools import partial

from trizone.cluster.runtime.pace import Pace
from trizone.cluster.wire.replication_pb2 import SnapshotReply
from trizone.storagenode.core.store_errors import StoreLocked
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.replicas.walking import require_whole
from trizone.storagenode.storage.file_pieces import FileCheck
from trizone.storagenode.transfer.calls import charged_bytes
from trizone.storagenode.transfer.pinning import FilePin, reporting_failure

_log = logging.getLogger(__name__)


@dataclass(eq=False)
class RowVerdict:
    """How far the verification of a store's rows has come."""

    verdict: SnapshotReply.Verdict = SnapshotReply.PENDING
    verified_bytes: int = 0


class SelfChecks:
    """Runs a node's checks in the background, at the rate of `pace`."""

    def __init__(self, parts: NodeParts, pace: Pace) -> None:
        self._parts = parts
        self._pace = pace
        self._verdicts: dict[HostedReplica, RowVerdict] = {}  # the pending ones
        self.suspects: set[HostedReplica] = set()
        """The replicas that a peer has reported as damaged, until they are checked."""

    def suspect(self, hosted: HostedReplica) -> None:
        """Check the replica's pages and rows as a peer would, and have it repaired if they are damaged."""
        if hosted not in self.suspects and hosted.allows(StorePurpose.SEND):
            self.suspects.add(hosted)
            self._parts.tasks.essential(self._check_suspect(hosted))

    def verify_rows(self, hosted: HostedReplica) -> RowVerdict:
        """Return the verdict on the replica's rows, which is filled in later. Peers share one that is pending."""
        if hosted not in self._verdicts:
            self._verdicts[hosted] = RowVerdict()
            self._parts.tasks.essential(self._reach_verdict(hosted, self._verdicts[hosted]))
        return self._verdicts[hosted]

    async def _check_suspect(self, hosted: HostedReplica) -> None:
        with reporting_failure(hosted):
            await self._check_pages(hosted)
            if await self._check_rows(hosted, RowVerdict()):
                _log.warning("partition %d is intact, although a peer has found its copy damaged", hosted.partition_id)
        self.suspects.remove(hosted)

    async def _reach_verdict(self, hosted: HostedReplica, pending: RowVerdict) -> None:
        verdict = SnapshotReply.DOUBTED
        with reporting_failure(hosted):
            is_intact = await self._check_rows(hosted, pending) or hosted.store.is_proved  # by the pages that it sent
            verdict = SnapshotReply.INTACT if is_intact else SnapshotReply.UNKNOWN
        self._verdicts.pop(hosted).verdict = verdict

    async def _check_pages(self, hosted: HostedReplica) -> None:
        pin, run = FilePin(self._parts, hosted), self._parts.executor.run
        try:
            check = FileCheck(pin.file.size)
            for number in range(pin.file.pieces):
                piece = await pin.read(number)
                await run(partial(check.take, piece))
                await self._pace.take(charged_bytes(self._pace, len(piece), hurries=pin.bound.hurries))
            steps = check.finish(pin.file.free_list())
        finally:
            pin.release()
        while await run(partial(next, steps, False)):
            pass

    async def _check_rows(self, hosted: HostedReplica, pending: RowVerdict) -> bool:
        """Verify all rows, or return False if the keys for that are missing. Raises as `require_whole` does."""

        async def pause(size: int) -> None:
            pending.verified_bytes += max(size, 1)
            await self._pace.take(size)

        hosted.lifecycle.unverified_copies.add(pending)
        try:
            await require_whole(hosted.store, self._parts.executor, hosted.pages, pause)
        except StoreLocked:
            return False
        finally:
            hosted.lifecycle.unverified_copies.discard(pending)
        return True
