"""Verifies a store that a restore, an import or a backfill has just filled, when the job asks for it.

The job repeats its Node/Verify call until the reply says `has_ended`. That only means that it need not wait any longer:
damage is not reported to the job, but starts the replica's repair. A replica is skipped if its state forbids a check.
"""

import asyncio
from contextlib import closing
from functools import partial

from trizone.cluster.blocks.store_checks import ANSWER_AFTER_S
from trizone.cluster.wire import node_pb2
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.core.store_errors import DAMAGE, StoreError
from trizone.storagenode.replicas.containment import retrying
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.replicas.verified_copy import VerificationTurns, VerifiedCopy

APPLY_POLLS, APPLY_POLL_INTERVAL_S = 200, 0.01
"""A replica that is cut off or out of space cannot apply its log. After this time, the rows that it has are checked."""


class LoadChecks:
    """Serves Node/Verify. A check goes on between two calls. `verified` counts the stores that have passed."""

    def __init__(self, parts: NodeParts) -> None:
        self.verified = 0
        self._cluster_id = parts.settings.cluster_id
        self._replicas = parts.replicas
        self._tasks = parts.tasks
        self._vitals = parts.peers.vitals
        self._share = parts.level.shares[NodeJob.OWN_JOBS]
        self._turns = VerificationTurns(parts.clock)
        self._checks: dict[int, asyncio.Task[None]] = parts.replicas.notes()  # by partition
        self._passed_at: dict[int, int] = parts.replicas.notes()  # by partition: the position of its last verification

    async def serve(self, message: bytes) -> bytes:
        """Begin or continue the check of a replica, and answer when it has ended or after `ANSWER_AFTER_S`."""
        request = node_pb2.VerifyRequest.FromString(message)
        hosted = self._replicas.get(request.partition) if request.cluster_id == self._cluster_id else None
        if hosted is None:
            return node_pb2.VerifyReply(has_ended=True).SerializeToString()
        if (check := self._checks.get(hosted.partition_id)) is None:
            checking = retrying(hosted, ReplicaWork.SCRUB, partial(self._check, hosted))
            check = self._checks[hosted.partition_id] = self._tasks.essential(checking)
        await asyncio.wait([check], timeout=ANSWER_AFTER_S)
        # A `reason` means that this node is impaired, as by a slow disk. It then serves no reads while others can, so
        # no job waits for it.
        has_ended = check.done() or bool(self._vitals.report.reason)
        if has_ended:
            self._checks.pop(hosted.partition_id, None)
        return node_pb2.VerifyReply(has_ended=has_ended).SerializeToString()

    async def _check(self, hosted: HostedReplica) -> None:
        """Walk the store's rows, and report any damage for repair."""
        await _await_applied(hosted)
        position = hosted.partition.applied.position
        if self._passed_at.get(hosted.partition_id) == position:  # the job has resumed, and asks again
            return
        try:
            with closing(VerifiedCopy(hosted, self._turns)) as copy:
                if await copy.verify(self._share, partial(hosted.allows, StorePurpose.CHECK)):
                    self.verified += 1
                    self._passed_at[hosted.partition_id] = position
        except DAMAGE as error:
            hosted.found_damage(error)
        except StoreError:  # its encryption keys have gone
            return


async def _await_applied(hosted: HostedReplica) -> None:
    """Wait until the store has the last rows of the load, which were acknowledged as soon as they were logged."""
    position = hosted.replica.last_position
    for _ in range(APPLY_POLLS):
        if hosted.partition.applied.position >= position or not hosted.allows(StorePurpose.CHECK):
            return
        if hosted.applying.entries:
            hosted.events.apply_later(hosted, soon=True)
        await asyncio.sleep(APPLY_POLL_INTERVAL_S)
