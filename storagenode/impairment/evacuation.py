"""Hands the leaders of an impaired node over to healthy ones.

A node is *impaired* if it is much slower than its peers, its disk is hung or short of space, or its log is near its
bound. `monitor.py` then calls `step` repeatedly. A hand-over to another voter, the *successor*, needs the leader's last
entries, so the leaders of a node with failing links `step_down` instead.
"""

from collections.abc import Container
from functools import partial
from itertools import islice
from typing import Final

from trizone.replication.node.pacing import ELECTIONS_AT_ONCE
from trizone.storagenode.impairment.space_pressure import Pressure
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.membership_steps import CAUGHT_UP_ENTRIES
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.space.admission import quorum_has_room

LAG_ENTRIES_MAX: Final = 64
"""A successor may lack this many entries. The partition serves nothing while they are sent."""


class Evacuation:
    """Chooses successors and starts the hand-overs. A leader stays where it is if no other node would do better."""

    def __init__(self, parts: NodeParts, pressure: Pressure) -> None:
        self._replicas = parts.replicas
        self._peers = parts.peers
        self._hand_overs = parts.hand_overs
        self._pressure = pressure
        self._clock = parts.clock

    def step(self, *, for_space: bool, for_log: bool = False, to_nodes: Container[int] | None = None) -> bool:
        """Start hand-overs until `ELECTIONS_AT_ONCE` are under way, and return whether any is.

        `for_space` says that this node is short of disk space, and so refuses writes; `for_log`, that its log will
        soon make it do so. With `to_nodes`, only successors on those nodes count.
        """
        # `leads` has an entry for each linked peer. If all of them are short of space, none can take over.
        if len(self._peers.short_nodes) == len(self._peers.leads):
            return False
        led = [hosted for hosted in self._replicas if hosted.replica.role == "leader"]
        moving = sum(hosted.replica.handing_over for hosted in led)
        for hosted in led:
            replica = hosted.replica
            if moving >= ELECTIONS_AT_ONCE or replica.handing_over:
                continue
            ready = self._ready_successors(hosted, for_space=for_space, for_log=for_log)
            if ready := [voter for voter in ready if to_nodes is None or hosted.node_of(voter) in to_nodes]:
                self._hand_overs.to(hosted, ready[hosted.partition_id % len(ready)])  # spreads the partitions
                moving += 1
            elif not hosted.locked:  # a locked replica lacks its encryption keys
                # Probe the followers that last reported a missing or unusable store; `not_followed` sends an append.
                # Without writes, nothing else would reveal that one has recovered and could take over.
                for voter in filter(partial(self._peers.lacks_state, hosted), replica.elections.successors):
                    hosted.raft.perform(replica.sending.not_followed(voter))
        return moving > 0

    def step_down(self) -> bool:
        """Have some leaders step down whose partitions work without this node, and return whether any did."""
        led = (hosted for hosted in self._replicas if hosted.replica.role == "leader")
        leaving = list(islice(filter(self._works_without_leader, led), ELECTIONS_AT_ONCE))
        for hosted in leaving:
            hosted.raft.perform(hosted.replica.elections.stand_back(self._clock.boottime()))
        return bool(leaving)

    def _works_without_leader(self, hosted: HostedReplica) -> bool:
        """Return whether another voter could lead, and says that it can replicate to a majority without this node."""
        vitals = self._peers.vitals.of_peers  # only of peers that were heard in the last seconds
        nodes = {voter: hosted.node_of(voter) for voter in hosted.replica.membership.replicas()}
        others = {voter: node for voter, node in nodes.items() if node in vitals}
        for successor in self._pressure.able_to_lead(hosted, others):
            reached = {voter for voter, node in others.items() if node not in vitals[others[successor]].unusable}
            if quorum_has_room(hosted.replica.membership, reached.__contains__):
                return True
        return False

    def _ready_successors(self, hosted: HostedReplica, *, for_space: bool, for_log: bool) -> list[int]:
        """Return the replicas that could lead at once. A slow one is better than a leader that refuses writes."""
        replica = hosted.replica
        # The log position that a successor must have. A slow node allows more lag: its links keep much in flight.
        least = replica.last_position - (LAG_ENTRIES_MAX if for_space or for_log else CAUGHT_UP_ENTRIES)
        able = self._hand_overs.answering(hosted)  # the other voters that answer heartbeats
        healthy = {voter for voter in able if not self._peers.is_impaired(hosted.node_of(voter))}
        ready = [voter for voter in self._pressure.successors(hosted) if (replica.match_of(voter) or 0) >= least]
        best = [voter for voter in ready if voter in healthy]
        if for_space:
            return best or ready
        if for_log:
            return [voter for voter in self._pressure.successors_for_log(hosted) if voter in ready]
        # Here `quorum_has_room` only tests whether the voters in `able` form a majority.
        # While every quorum needs this node, a move would gain nothing, and its election would wait for this node.
        return best if quorum_has_room(replica.membership, able.__contains__) else []
