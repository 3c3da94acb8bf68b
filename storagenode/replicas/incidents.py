"""The kinds of a replica's work, and the record of an unforeseen error in one of them. Pure."""

from enum import StrEnum
from typing import Final, NamedTuple


class ReplicaWork(StrEnum):
    """What a replica was doing. The values appear in reports, metrics and the status."""

    APPLYING = "applying"
    WRITE = "writes"
    READ = "reads"
    INDEX_FEED = "index feed"
    REGION_FEED = "region feed"
    ARCHIVE_FEED = "archive feed"
    STREAM = "stream upkeep"
    BACKFILL = "backfill"
    EXPIRY = "expiry"
    TRANSACTIONS = "transaction recovery"
    CLOCK = "clock upkeep"
    RETRIES = "retry upkeep"
    SCRUB = "scrub"
    SPLIT = "split"
    SNAPSHOT = "snapshots"
    CHECKPOINT = "checkpoints"
    REBUILD = "rebuild"
    ENCRYPTION = "encryption"


DECIDES_WRITES: Final = frozenset({ReplicaWork.WRITE, ReplicaWork.EXPIRY, ReplicaWork.CLOCK})
"""The work whose error may leave changes in the state machine's memory that no entry has."""
WRITES_FILES: Final = frozenset(
    {ReplicaWork.SPLIT, ReplicaWork.SNAPSHOT, ReplicaWork.CHECKPOINT, ReplicaWork.REBUILD, ReplicaWork.ENCRYPTION}
)
"""The work that raises the errors of the node's disk on purpose, to stop the node."""


class Incident(NamedTuple):
    """One error. It has only the exception's type, because the message may quote an item."""

    work: ReplicaWork
    position: int
    """The entry that could not be applied, or else the position that the work had reached."""
    type: str
