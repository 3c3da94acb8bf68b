"""The replicas that are open on a node."""

from collections.abc import Callable, Iterator
from typing import Any

from trizone.storagenode.replicas.hosted import HostedReplica


class ReplicaDirectory:
    """Every part of the node finds replicas here. Only the registry adds and removes them."""

    def __init__(self) -> None:
        self.open: dict[int, HostedReplica] = {}
        self.changing: dict[int, int] = {}
        """Partition → replica that is just being opened or dropped."""
        self.get: Callable[[int], HostedReplica | None] = self.open.get
        """This node's replica of a partition."""
        self.touched: set[int] = set()
        """Partitions whose replica was opened or has had an event, since a `watchlist` was last read."""
        self._watchlists: list[set[int]] = []
        self._notes: list[dict[int, Any]] = []

    def __iter__(self) -> Iterator[HostedReplica]:
        return iter(list(self.open.values()))

    def holds(self, partition: int, replica: int) -> bool:
        """Whether this very replica is here, or is just being opened or dropped."""
        hosted = self.open.get(partition)
        return self.changing.get(partition) == replica or (hosted is not None and hosted.replica.replica == replica)

    def watchlist(self, keeps: Callable[[HostedReplica], object]) -> Callable[[], list[HostedReplica]]:
        """Return a function that lists the replicas which a periodic job should visit, so that idle ones cost nothing.

        Its first call lists all. Later ones list those that were touched since the last call, or passed `keeps` then.
        """
        self._watchlists.append(listed := set(self.open))

        def read() -> list[HostedReplica]:
            # All watchlists share `touched`, so pass it on to each of them before clearing it.
            for watchlist in self._watchlists:
                watchlist |= self.open.keys() & self.touched
            self.touched.clear()
            found = [self.open[partition] for partition in sorted(listed) if partition in self.open]
            listed.clear()
            listed.update(hosted.partition_id for hosted in found if keeps(hosted))
            return found

        return read

    def notes(self) -> dict[int, Any]:
        """Return a new dictionary for the caller's own data by partition, from which `forget` removes dropped replicas.

        Add no entry for a replica that is already dropped, since nothing would remove it.
        """
        self._notes.append({})
        return self._notes[-1]

    def forget(self, partition: int) -> None:
        """Remove the notes on a dropped replica."""
        for notes in self._notes:
            notes.pop(partition, None)
        for listed in self._watchlists:
            listed.discard(partition)

    def close(self) -> None:
        """Close every store without syncing."""
        for hosted in self.open.values():
            hosted.store.close()
