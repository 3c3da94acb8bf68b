"""What a replica needs of the node that it is on."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, Protocol, TypeVar

from trizone.cluster.clock import Clock
from trizone.replication.messages import Entry, Message
from trizone.storagenode.capacity.meters import Meters
from trizone.storagenode.log.errors import LogCorrupt
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.space.disk_space import DiskSpace
from trizone.storagenode.state.stale_reads import StaleReads

Hosted = TypeVar("Hosted", contravariant=True)
"""The class of the replicas, which depends on this module."""


class Host(Protocol[Hosted]):
    """What a replica needs of its node."""

    clock: Clock
    log: NodeLog
    flusher: Flusher
    space: DiskSpace
    stale_reads: StaleReads
    meters: Meters
    is_busy: Callable[[], bool]
    """Whether the load is high enough that long reads must pause between slices."""

    @property
    def item_collection_bytes_max(self) -> int:
        """The size limit of an item collection, in tables with local indexes."""
        ...

    @property
    def short_of_space(self) -> bool:
        """Whether writes that may grow the data are to be refused."""
        ...

    def send(self, hosted: Hosted, message: Message) -> None:
        """Send `message` to its target replica."""
        ...

    def wake(self, hosted: Hosted, peer: int) -> None:
        """There are entries for replica `peer`; fetch them when the lane to its node is free."""
        ...

    def role_changed(self, hosted: Hosted) -> None:
        """Leadership was gained or lost, or another leader is known."""
        ...

    def members_changed(self, hosted: Hosted) -> None:
        """The partition has other members, or voters, than before."""
        ...

    def committed(self, hosted: Hosted) -> None:
        """The leader's commit position moved."""
        ...

    def changed(self, hosted: Hosted) -> None:
        """There may be news for the readers of the partition's change rows."""
        ...

    def sealed(self, hosted: Hosted) -> None:
        """The state of a sealed replica has changed, or it was just sealed."""
        ...

    def apply_later(self, hosted: Hosted, *, soon: bool) -> None:
        """Schedule the replica to apply its committed entries. `soon`: something waits for them."""
        ...

    def install(self, hosted: Hosted) -> None:
        """The replica needs a snapshot from its leader."""
        ...

    def watch(self, hosted: Hosted) -> None:
        """The replica's deadline may have changed."""
        ...

    def start_work(self, work: Coroutine[Any, Any, None]) -> object:
        """Run `work` in the background; its failure stops the node."""
        ...

    def damaged(self, hosted: Hosted, reason: str, *, hidden: bool) -> None:
        """Start a repair of corrupt rows. `hidden`: even rows that pass their checksums may be wrong or missing."""
        ...

    def log_damaged(self, hosted: Hosted, error: LogCorrupt) -> None:
        """Committed entries are unreadable: rebuild the replica from a peer."""
        ...

    async def sleep(self, seconds: float) -> None:
        """Sleep for the given number of seconds."""
        ...

    async def read_log(self, partition: int, first_position: int, max_bytes: int) -> tuple[Entry, ...]:
        """Entries from the node's log, read in a thread."""
        ...
