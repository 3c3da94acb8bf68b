"""The two interfaces through which a stream consumer (consumer.py) reaches the outside.

A consumer runs one event source *mapping*, which sends a table's stream to a function. The `Host`, a router or a proxy
for one, gives it the stream and stores its progress. The `Sink` takes its batches. A *position* in a shard is a text:
a sequence number, `OLDEST` or `FINISHED`. A *lane* is one of the concurrent deliveries within a shard.
"""

from typing import Final, Protocol

import msgspec

from trizone.dynamo.triggers.batches import Outcome, Record, RecordBatch
from trizone.dynamo.triggers.cursor import ShardInfo
from trizone.dynamo.triggers.failures import Failure
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import MappingProgress

WAIT_S: Final = 10.0
"""The longest wait of a host's method."""


class Listing(msgspec.Struct, frozen=True):
    """All shards of a stream. A disabled one gets no more."""

    shards: list[ShardInfo]
    is_disabled: bool = False


class ShardRecords(msgspec.Struct, frozen=True, omit_defaults=True):
    """Records of a shard, and the position after them, which is `FINISHED` at the end of a closed one.

    `at_head`: there were no newer records. `trimmed`: records at the wanted position may have expired. `faulty`: an
    injected fault may affect their delivery. `lacks_start`: the read was from `OLDEST`, and the shard's first records
    may have expired.
    """

    records: list[Record]
    next: str
    at_head: bool = False
    trimmed: bool = False
    faulty: bool = False
    lacks_start: bool = False


class InjectedFaults(msgspec.Struct, frozen=True):
    """What injected faults do to one batch."""

    delay_s: float = 0.0
    twice: bool = False


class Host(Protocol):
    """One mapping's stream and stored progress. All methods may raise ApiError, and may be called again."""

    async def mapping(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        """The mapping, once it differs from `known` or after a while. None if it was deleted."""
        ...

    async def shards(self) -> Listing:
        """The stream's shards now."""
        ...

    async def read(self, shard: str, position: str, limit: int) -> ShardRecords:
        """Up to `limit` records and about 1 MB, from `position` on."""
        ...

    async def wait(self, shard: str, position: str, seconds: float) -> bool:
        """Return True once a read from `position` may find something new, and False after `seconds`."""
        ...

    async def load(self) -> MappingProgress | None:
        """The stored progress. None if the mapping is being deleted."""
        ...

    async def save(self, progress: MappingProgress, holder: str) -> bool:
        """Store the progress by compare-and-set, and return whether that succeeded.

        The stored progress must be an earlier version whose owner is `holder`. With an empty `holder`, as when a
        consumer takes over, any owner will do, but the stored version must be exactly the previous one.
        """
        ...

    async def add_failure(self, failure: Failure) -> None:
        """Store a failure record."""
        ...

    async def injected(self) -> InjectedFaults:
        """The faults for one batch of a `faulty` page."""
        ...


class Sink(Protocol):
    """Where batches go. It is called once at a time for each shard and lane, and must end each call in bounded time."""

    async def deliver(self, batch: RecordBatch) -> Outcome:
        """Call the function, or send the records."""
        ...
