"""Keeps the log that a peer will need after the file that it is fetching, for as long as that peer makes progress.

The peer renews its *lease* until it has installed the file (`transfer/`). On a leader the lease then moves on with the
peer's log, and lasts until that has the entries which were written meanwhile. `trimmer.py` obeys the leases.
"""

from dataclasses import dataclass
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.running_time import RunningTime
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.peers import replica_on

LEASE_S: Final = 60.0
URGENT_LEASE_S: Final = 10.0
"""The same while the log is so large that writes may soon be refused."""
CHECK_INTERVAL_S: Final = URGENT_LEASE_S / 4
"""How often `expire` must be called."""


@dataclass(slots=True)
class _Lease:
    position: int
    """That of the file."""
    renewed_at: float
    backlog_end: int
    """The log's last position at the peer's last renewal."""
    matched: int = 0
    """The end of the peer's log at the last check."""


class LogLeases:
    """The leases that a node has granted, at most one for each partition and peer's node."""

    def __init__(self, clock: Clock, replicas: ReplicaDirectory) -> None:
        self._time = RunningTime(clock, 2 * CHECK_INTERVAL_S)
        self._replicas = replicas
        self._leases: dict[int, dict[int, _Lease]] = replicas.notes()

    def renew(self, hosted: HostedReplica, node: int, position: int) -> None:
        """Keep the entries after this position for the replica on that node."""
        if not hosted.dropped:
            lease = _Lease(position, self._time.now(), hosted.replica.last_position)
            self._leases.setdefault(hosted.partition_id, {})[node] = lease

    def holds(self, partition: int, node: int) -> bool:
        """Return whether that node has a lease."""
        return node in self._leases.get(partition, ())

    def end(self, partition: int, node: int) -> None:
        """Withdraw that node's lease, if it has one."""
        self._leases.get(partition, {}).pop(node, None)
        if not self._leases.get(partition):
            self._leases.pop(partition, None)

    def first_leased(self, hosted: HostedReplica) -> int | None:
        """Return the first position that a lease keeps in the replica's log, or None."""
        leases = self._leases.get(hosted.partition_id)
        if leases is None:
            return None
        return min(max(lease.position, _matched(hosted, node)) for node, lease in leases.items()) + 1

    def expire(self, *, is_urgent: bool) -> None:
        """End the leases that were not renewed in time. A peer that works off its backlog renews by that."""
        now = self._time.now()
        for partition, leases in list(self._leases.items()):
            hosted = self._replicas.get(partition)
            for node, lease in list(leases.items()):
                matched = 0 if hosted is None else _matched(hosted, node)
                if max(lease.position, lease.matched) < matched < lease.backlog_end:
                    lease.matched, lease.renewed_at = matched, now
                if now - lease.renewed_at > (URGENT_LEASE_S if is_urgent else LEASE_S):
                    self.end(partition, node)


def _matched(hosted: HostedReplica, node: int) -> int:
    """Return how far that node's replica has the log, if this one leads and sees it follow; otherwise 0."""
    replica = hosted.replica
    peer = replica_on(hosted, node) if replica.role == "leader" else None
    return 0 if peer is None or peer in replica.sending.installing_peers else replica.match_of(peer) or 0
