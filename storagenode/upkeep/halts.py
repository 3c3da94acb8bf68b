"""Looks after the replicas that have met an unforeseen error (`replicas/errors.py`).

A *halted* replica could not apply an entry. It is locked like one without its encryption keys: it logs and votes, and
keeps that entry and all later ones unapplied in its store, so that checkpoints let the node's log be trimmed.
`locking.py` has it hand over its leadership, and applies the entries after a restart.

A leader that serves beyond the entry proves that the error was this replica's own. Only such a leader supplies the
file for its one rebuild, so no copy is replaced when all replicas halt.
"""

import asyncio
from typing import Final

from trizone.dynamo.backoff import Backoff
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.trimming.rules import KEEP_FOR_ALL
from trizone.storagenode.trimming.trimmer import LogTrimmer

CHECK_INTERVAL_S: Final = 0.1
HAND_OVER_WAIT_S: Final = 0.4
"""By then a halted leader has asked its followers whether they can serve."""
ELECTIONS_AWAITED: Final = 2
REBUILD_PAUSE_MIN_S: Final = 0.5
REBUILD_PAUSE_MAX_S: Final = 30.0


class Halts:
    """Runs two tasks for each replica with errors: one keeps its record current, and one rebuilds it."""

    def __init__(self, parts: NodeParts, installer: Installer, trimmer: LogTrimmer) -> None:
        self._clock = parts.clock
        self._tasks = parts.tasks
        self._peers = parts.peers
        self._hand_overs = parts.hand_overs
        self._election_wait_s = ELECTIONS_AWAITED * parts.peers.timing.election_max
        self._installer = installer
        self._trimmer = trimmer
        self._watched: set[HostedReplica] = set()
        self._rebuilding: set[HostedReplica] = set()

    def consider(self, hosted: HostedReplica) -> None:
        """Start the tasks that the replica's errors call for, unless they are running."""
        if hosted.errors.incidents and hosted not in self._watched:
            self._watched.add(hosted)
            self._tasks.essential(self._watch(hosted))
        if hosted.is_halted and hosted not in self._rebuilding:
            self._rebuilding.add(hosted)
            self._tasks.essential(self._rebuild(hosted))

    async def _watch(self, hosted: HostedReplica) -> None:
        """Forget old errors, and note when clients should get an error instead of a refusal."""
        hopeful_at = self._clock.boottime()
        while hosted.errors.incidents and not hosted.dropped:
            now = self._clock.boottime()
            if not hosted.is_halted or self._may_another_serve(hosted):
                hopeful_at = now
            wait_s = HAND_OVER_WAIT_S if hosted.replica.role == "leader" else self._election_wait_s
            hosted.errors.note_service(is_unserved=now - hopeful_at > wait_s)
            is_postponed = hosted.replica.lacks_state or hosted.partition.observers  # its failing work is not repeated
            if not is_postponed and hosted.errors.forget_old():
                hosted.touch()
            await asyncio.sleep(CHECK_INTERVAL_S)
        self._watched.remove(hosted)

    def _may_another_serve(self, hosted: HostedReplica) -> bool:
        """Return whether a successor can take over. A follower leaves that to its leader, if one can be elected."""
        replica = hosted.replica
        if replica.role != "leader":
            return not replica.lacks_state or replica.hears_leader(self._clock.boottime())
        successors = self._hand_overs.answering(hosted).intersection(replica.elections.successors)
        return not all(self._peers.lacks_state(hosted, each) for each in successors)

    async def _rebuild(self, hosted: HostedReplica) -> None:
        """Ask the leader for its state while that would help. One that does not serve refuses without a download."""
        backoff = Backoff(REBUILD_PAUSE_MIN_S, REBUILD_PAUSE_MAX_S)
        while hosted.is_halted:
            pause_s = REBUILD_PAUSE_MIN_S
            if self._wants_leaders_state(hosted):
                machine = hosted.partition
                await self._installer.take_leaders_state(hosted)
                if hosted.partition is not machine:  # it has succeeded
                    backoff.reset()
                pause_s = backoff.next()
            await asyncio.sleep(pause_s)
        self._rebuilding.remove(hosted)

    def _wants_leaders_state(self, hosted: HostedReplica) -> bool:
        replica = hosted.replica
        is_catching_up = replica.wanted_snapshot is not None and not replica.lacks_state
        if is_catching_up or hosted.lifecycle.store_state.is_fetching or hosted.needs_repair:  # a store is on its way
            return False
        if replica.leader in (0, replica.replica):
            return False
        # One whose store does not even take unapplied entries can release the node's log only in this way.
        pins_log = replica.lacks_state and self._trimmer.fullness() > KEEP_FOR_ALL
        return hosted.errors.may_be_rebuilt or pins_log
