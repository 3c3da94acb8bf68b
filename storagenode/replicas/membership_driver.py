"""Drives the membership of each partition led here toward the catalog's record, one step at a time.

Auto-admin writes the replicas that a partition should have into its catalog *record*. Its *membership* is what its Raft
log says that it has. `membership_steps.py` chooses the next step, such as adding a learner or a hand-over, and this
module carries it out. Nothing changes during a split.
"""

import asyncio
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.catalog.recoveries import is_being_recovered
from trizone.cluster.catalog.topology import PartitionState
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.membership_steps import CatchUpStatus, TransferLeadership, is_settled, next_step
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.state.locked import committed_seal

CHECK_INTERVAL_S: Final = 0.1
IDLE_CHECK_INTERVAL_S: Final = 5.0
"""The check interval while there is no work, no catalog change and no new leader."""
RESPONSE_TIMEOUT_S: Final = 1.0
"""A node counts as responsive if it answered a beat within this time."""
HAND_OVER_INTERVAL_S: Final = 3.0
"""Minimum interval between hand-over attempts."""
LEARNER_POLL_INTERVAL_S: Final = 0.5
"""Minimum interval between questions to a learner that lacks its keys."""
PAUSE_PER_SCAN_TIME = 50
"""The pause after a scan of many partitions, as a multiple of its duration; at most `IDLE_CHECK_INTERVAL_S`."""

_log = logging.getLogger(__name__)


class MembershipDriver:
    """Periodically checks every partition led here."""

    def __init__(self, parts: NodeParts, elections_won: Callable[[], int]) -> None:
        self._clock = parts.clock
        self._replicas = parts.replicas
        self._peers = parts.peers
        self._response_timeout_s = RESPONSE_TIMEOUT_S * parts.settings.timer_scale
        self._hand_overs = parts.hand_overs
        self._topology = parts.topology
        self._elections_won = elections_won
        self._handed_over_at: dict[int, float] = parts.replicas.notes()
        self._asked_at: dict[int, float] = parts.replicas.notes()
        self._settled: dict[int, tuple[int, int]] = parts.replicas.notes()
        """By partition: the record version and membership version that are known to match."""
        self.steps = 0

    async def run(self) -> None:
        """Take steps until cancelled."""
        calm_until, seen = 0.0, (0, 0, 0)  # no scan before that time, unless the catalog changes or an election is won
        while True:
            await asyncio.sleep(CHECK_INTERVAL_S)
            now, topology = self._clock.boottime(), self._topology()
            found = topology.epoch, topology.version, self._elections_won()
            if now < calm_until and seen == found:
                continue
            seen, steps = found, self.steps
            led = [hosted for hosted in self._replicas if hosted.replica.role == "leader"]
            # A list, so that every partition is checked without short-circuiting.
            settled = [self.look(hosted) for hosted in led]
            calm_until = now + IDLE_CHECK_INTERVAL_S if all(settled) else 0.0
            if self.steps > steps:  # the time went into steps, and each has a next one
                continue
            if (rest := PAUSE_PER_SCAN_TIME * (self._clock.boottime() - now) - CHECK_INTERVAL_S) > 0:
                await asyncio.sleep(min(rest, IDLE_CHECK_INTERVAL_S))

    def look(self, hosted: HostedReplica) -> bool:
        """Take the partition's next step, if any. Returns whether no work remains."""
        record = self._topology().partition(hosted.partition_id)
        if record is None:
            return True
        replica, now = hosted.replica, self._clock.boottime()
        if self._settled.get(hosted.partition_id) == (record.version, replica.membership.version):
            return True
        if is_being_recovered(self._topology(), record.id, replica.voters, replica.membership.version):
            return False
        # The voters of a sealed partition hold the only durable state of its children, until those have checkpoints.
        # `held` is set while the seal is being proposed, and `split` once it is applied.
        is_splitting = hosted.splitting.held is not None or (
            hosted.partition.split is not None and not hosted.splitting.children_durable
        )
        if hosted.locked:  # a seal may be among its deferred or uncommitted entries
            is_splitting |= (
                bool(record.split or committed_seal(hosted.partition)) or record.state is PartitionState.SEALED
            )
        if is_splitting or not replica.reconfiguration.may_change():
            return False
        step = next_step(
            record,
            replica.membership,
            CatchUpStatus(
                replica.replica,
                replica.last_position,
                lambda peer: replica.match_of(peer) or 0,
                lambda peer: now - self._peers.last_heard(hosted.node_of(peer)) < self._response_timeout_s,
                partial(self._lacks_state, hosted),
                lambda peer: self._peers.is_impaired(hosted.node_of(peer)),
                lambda peer: hosted.node_of(peer) in self._peers.vitals.catalogs.behind,
            ),
        )
        if step is None:
            if settled := is_settled(record, replica.membership):
                self._settled[hosted.partition_id] = record.version, replica.membership.version
                self._asked_at.pop(hosted.partition_id, None)
            else:
                self._ask_about_states(hosted, now)
            return settled
        if isinstance(step, TransferLeadership):
            if now - self._handed_over_at.get(hosted.partition_id, float("-inf")) >= HAND_OVER_INTERVAL_S:
                self._handed_over_at[hosted.partition_id] = now
                self._hand_overs.to(hosted, step.replica)
            return False
        try:
            effects = replica.reconfiguration.change(step, now)
        except ValueError as error:
            _log.debug("partition %d: %s cannot be done yet: %s", hosted.partition_id, step, error)
            return False
        self.steps += 1
        _log.info("partition %d: %s", hosted.partition_id, step)
        hosted.raft.perform(effects)
        return False

    def _lacks_state(self, hosted: HostedReplica, peer: int) -> bool:
        return hosted.locked if peer == hosted.replica.replica else self._peers.lacks_state(hosted, peer)

    def _ask_about_states(self, hosted: HostedReplica, now: float) -> None:
        """Send empty appends while a learner has caught up but cannot serve, as for lack of its encryption keys.

        Only the reply to an append says whether a peer can serve, and an idle partition would send none.
        """
        replica = hosted.replica
        if now - self._asked_at.get(hosted.partition_id, float("-inf")) < LEARNER_POLL_INTERVAL_S:
            return
        members = [member.replica for member in replica.membership.members if member.replica != replica.replica]
        idle = [peer for peer in members if replica.match_of(peer) == replica.last_position]
        if any(peer in idle and self._lacks_state(hosted, peer) for peer in replica.membership.learners):
            self._asked_at[hosted.partition_id] = now
            for peer in idle:
                hosted.raft.perform(replica.sending.not_followed(peer))
