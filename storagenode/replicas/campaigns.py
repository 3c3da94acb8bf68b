"""Runs the Raft timers of all of a node's replicas in one task, and limits how many elections run at once.

When a node fails, thousands of partitions may time out together, and their elections would delay each other past the
timeout. So they queue for the slots of an `ElectionWindow`. `ElectionTimers` owns the one `Campaigns`.

A follower with a known leader has no deadline: the node watches that leader's heartbeats, and `ElectionTimers` calls
`leader_silent` when they stop. Other followers and candidates are queued when their own deadline passes. A heartbeat
that arrives later does not take a replica out of the queue. Instead, `start_election` and `tick` check for a live
leader once the replica is admitted, and then start no election.
"""

import asyncio
from math import inf

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.replication.node.deadlines import Deadlines
from trizone.replication.node.pacing import ELECTIONS_AT_ONCE, ElectionWindow, Lateness
from trizone.replication.timing import Timing
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PARTITIONS_PER_TURN


class Campaigns:
    """Ticks replicas at their deadlines. One whose election timeout has passed waits for a slot, but still votes."""

    def __init__(self, clock: Clock, replicas: ReplicaDirectory, lateness: Lateness, timing: Timing) -> None:
        self._clock = clock
        self._replicas = replicas
        self._lateness = lateness
        self._timing = timing
        self._window = ElectionWindow()
        self._timeouts = Deadlines()  # the election deadlines of followers and candidates
        self._leader_deadlines = Deadlines()  # for a hand-over or the end of old leases; these need no slot
        # The partitions that wait for a slot. `_window` holds these, and also those whose election is running.
        self._queued: dict[int, tuple[int, int, float | None]] = {}  # epoch, leader and deadline when it was queued
        self._watched: set[int] = set()  # all that are in any of the above
        self._wake = asyncio.Event()
        self._wakes_at = inf  # when `run` next wakes by itself
        self._won_at = -inf  # when an election was last won here while others were queued

    @property
    def is_surging(self) -> bool:
        """Whether many elections wait and this node is winning some. Elections that cannot be won are no surge.

        During a surge, `ElectionTimers` postpones its checks of leaders and other work that no client waits for.
        """
        if len(self._queued) <= ELECTIONS_AT_ONCE:
            return False
        return self._clock.boottime() - self._won_at < self._timing.election_max

    def watch(self, hosted: HostedReplica) -> None:
        """Reschedule a replica whose deadline or election may have changed.

        `RaftDriver.perform` calls this after every step of a replica, including the steps that `_run_due` takes.
        """
        if hosted.partition_id in self._watched or hosted.replica.deadline() is not None:
            self._update(hosted)

    def leader_silent(self, hosted: HostedReplica) -> None:
        """Queue an election for a replica whose leader has sent no heartbeat for an election timeout.

        A replica that has a deadline of its own keeps that instead.
        """
        if hosted.replica.deadline() is None and hosted.partition_id not in self._queued:
            self._enqueue(hosted)
            self._wake.set()

    async def run(self) -> None:
        """Tick replicas and start elections, until cancelled."""
        while True:
            self._wakes_at = self._run_due(self._clock.boottime())
            self._wake.clear()
            wait = max(self._wakes_at - self._clock.boottime(), 0.001)
            await wait_at_most(self._wake, None if wait == inf else wait)

    def _update(self, hosted: HostedReplica) -> None:
        """Bring the replica's timer and its place in the window in line with its state.

        A queued replica keeps its place while its epoch, leader and deadline are unchanged. A running election keeps
        its slot while the replica is `electing`: from its pre-vote until it is refused, or has won and committed its
        first entry.
        """
        partition, replica = hosted.partition_id, hosted.replica
        if hosted.dropped and self._replicas.get(partition) not in (None, hosted):
            return  # the entries belong to its successor
        deadline = None if hosted.dropped else replica.deadline()
        queued = self._queued.get(partition)
        if queued is not None and not hosted.dropped and queued == (replica.epoch, replica.leader, deadline):
            return  # still waiting for a slot, and its timeout is not set again
        electing = replica.electing and not hosted.dropped
        if queued is not None or not electing:  # its place in the queue is outdated, or it needs no slot (any more)
            self._queued.pop(partition, None)
            if self._window.remove(partition) and self._queued:
                self._wake.set()
                if replica.role == "leader":
                    self._won_at = self._clock.boottime()
        if replica.role == "candidate":  # past the pre-vote; votes that come late extend this node's timeouts
            self._lateness.votes_requested(partition, replica.epoch, self._clock.boottime())
        leads = replica.role == "leader"
        self._leader_deadlines.set(partition, deadline if leads else None)
        self._timeouts.set(partition, None if leads else deadline)
        if deadline is None and not electing:
            self._watched.discard(partition)
        else:
            self._watched.add(partition)
        if deadline is not None and deadline < self._wakes_at:
            self._wake.set()

    def _enqueue(self, hosted: HostedReplica) -> None:
        """Queue the replica for an election slot, grouped with the partitions whose voters are on the same nodes.

        Each group has its own share of the slots, so that those without a reachable majority hold up no others.
        """
        partition, replica = hosted.partition_id, hosted.replica
        self._watched.add(partition)
        self._queued[partition] = replica.epoch, replica.leader, replica.deadline()
        self._window.enqueue(partition, frozenset(map(hosted.node_of, replica.membership.voters)))

    def _run_due(self, now: float) -> float:
        """Handle a bounded number of due deadlines, start the admitted elections, and return when to run again."""
        extension = self._lateness.extension(now)  # seconds added to timeouts after a local stall or late votes
        for hosted in self._find(self._leader_deadlines.pop_due(now, PARTITIONS_PER_TURN)):
            hosted.raft.perform(hosted.replica.tick(now))
        for hosted in self._find(self._timeouts.pop_due(now - extension, PARTITIONS_PER_TURN)):
            self._enqueue(hosted)
        self._window.expire(now - extension - self._timing.election_min)  # frees the slots of overlong elections
        admitted = self._find(self._window.admit(now))
        for hosted in admitted:
            _epoch, _leader, deadline = self._queued.pop(hosted.partition_id)
            hosted.raft.perform(  # without a deadline, it was queued by `leader_silent`
                hosted.replica.elections.start_election(now) if deadline is None else hosted.replica.tick(now)
            )
        if admitted and self._queued:
            return now  # some may not have needed their slots
        recheck = now + self._timing.beat if extension or self._queued else inf
        return min(recheck, self._leader_deadlines.earliest(), self._timeouts.earliest() + extension)

    def _find(self, partitions: list[int]) -> list[HostedReplica]:
        return [hosted for hosted in map(self._replicas.get, partitions) if hosted is not None]
