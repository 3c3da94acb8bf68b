"""Proposes a SEAL entry, and holds the partition's requests until its children serve.

When a partition splits, this log entry closes it and passes its keys to two new partitions, its *children*. The leader
(`coordinator.py`) calls `seal` once the replicas have copied their rows. Requests that arrive meanwhile are held and
then refused. By that time the refusal names the children, so the router's retry succeeds at once.
"""

import asyncio
import logging
from collections.abc import Callable
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.lineage import SealCommand, encode_seal

STEP_SECONDS: Final = 0.003
HOLD_SECONDS: Final = 0.5
"""How long requests wait for the children after the seal is applied. Then the routers retry on their own."""

_log = logging.getLogger(__name__)


class Sealing:
    """Seals partitions that this node leads.

    `beat_soon` sends an early heartbeat. Heartbeats carry the commit, find the new children and confirm them.
    """

    def __init__(self, replicas: ReplicaDirectory, clock: Clock, beat_soon: Callable[[], None]) -> None:
        self._replicas = replicas
        self._clock = clock
        self._beat_soon = beat_soon

    async def seal(self, hosted: HostedReplica, command: SealCommand) -> None:
        """Seal the partition. Return when the children serve or the leadership is lost.

        Reads wait too: once the entry is committed, the children may accept writes on other nodes.
        """
        replica = hosted.replica
        assert hosted.owns_keys, "only a serving leader seals, and only once"
        assert (command.position, command.epoch) == (hosted.proposals.next_position, replica.epoch), (
            "a seal names its own entry"
        )
        assert command.founder(command.leader) is not None, "the children's first leader is among their founders"
        assert command.keys.can_cut(command.split.cut), "each child gets some of the keys"
        with hosted.splitting.holding_requests():
            await self._propose_and_wait(hosted, command)

    async def _propose_and_wait(self, hosted: HostedReplica, command: SealCommand) -> None:
        began, replica = self._clock.boottime(), hosted.replica
        hosted.propose(encode_seal(command))
        while replica.role == "leader" and replica.epoch == command.epoch:
            # `split` is set once the seal is applied. A locked replica lacks the encryption keys to apply it.
            if hosted.partition.split is not None or hosted.locked:
                break
            await asyncio.sleep(STEP_SECONDS)
        if hosted.partition.split == command.split:
            await self._await_children(command)
            pause_ms = 1000 * (self._clock.boottime() - began)
            left, right = command.split.children
            _log.info("partition %d split into %d and %d after %d ms", hosted.partition_id, left, right, pause_ms)

    async def _await_children(self, command: SealCommand) -> None:
        """Wait until both children lead on this node and hear a majority, for at most `HOLD_SECONDS`."""
        until = self._clock.boottime() + HOLD_SECONDS
        while self._clock.boottime() < until:
            if all(
                child is not None and child.may_begin_read()
                for child in map(self._replicas.get, command.split.children)
            ):
                return
            self._beat_soon()
            await asyncio.sleep(STEP_SECONDS)
