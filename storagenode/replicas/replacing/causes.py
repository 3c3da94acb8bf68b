"""Why a replica's store is replaced, and the rules that differ by cause. Pure."""

from __future__ import annotations

from enum import Enum, auto
from typing import Final, NamedTuple


class Cause(Enum):
    """The reasons to replace a store."""

    START = auto()
    """A lost store is restored from its snapshot before the node listens."""
    POSTPONED = auto()
    """The same, while the node serves."""
    REPAIR = auto()
    """A damaged store is rebuilt from the replica's own snapshot or log."""
    PEER = auto()
    """Another replica's snapshot is installed."""
    COMPACTION = auto()
    ENCRYPTION = auto()
    CHILD = auto()
    """A split's child gets its first state."""
    PARENT = auto()
    """A split's parent gives up its children's rows."""


class Room(Enum):
    """How much of the free space a new store may take."""

    UNCHECKED = auto()
    """It is simply tried, since the replica is useless without it, or since it frees space."""
    ALL = auto()
    PART_OF_RESERVE = auto()
    """It leaves the disk's reserve, or half of the free space if that is less."""
    ABOVE_RESERVE = auto()


class Resumption(Enum):
    """How the replica goes on with the new store."""

    SAME_ROWS = auto()
    """It notices nothing. So the swap waits for feeds that have yet to verify what they read from the old file."""
    NEW_MACHINE = auto()
    """It has other rows at the same position."""
    REPLAY = auto()
    """It applies its log from the new store's position."""
    INSTALL = auto()
    """As `REPLAY`, but the log records the snapshot first, and restarts there if it cannot continue it."""


class CauseRules(NamedTuple):
    """`locks`: it waits for the node's other copies. `ballast`: on a full disk, the swap may use the ballast."""

    room: Room
    resumption: Resumption
    locks: bool
    ballast: bool


RULES: Final = {
    # Nothing else runs yet, and the whole start is repeated with the ballast.
    Cause.START: CauseRules(Room.UNCHECKED, Resumption.REPLAY, locks=False, ballast=False),
    # The lost store may have used the reserve too.
    Cause.POSTPONED: CauseRules(Room.ALL, Resumption.REPLAY, locks=True, ballast=True),
    Cause.REPAIR: CauseRules(Room.UNCHECKED, Resumption.REPLAY, locks=True, ballast=True),
    Cause.PEER: CauseRules(Room.PART_OF_RESERVE, Resumption.INSTALL, locks=True, ballast=True),
    Cause.COMPACTION: CauseRules(Room.PART_OF_RESERVE, Resumption.SAME_ROWS, locks=True, ballast=False),
    # It frees nothing, so it must not cause a refusal of writes.
    Cause.ENCRYPTION: CauseRules(Room.ABOVE_RESERVE, Resumption.SAME_ROWS, locks=True, ballast=False),
    # Clients wait from the seal until this swap, and another copy can take minutes.
    Cause.CHILD: CauseRules(Room.PART_OF_RESERVE, Resumption.REPLAY, locks=False, ballast=False),
    Cause.PARENT: CauseRules(Room.UNCHECKED, Resumption.NEW_MACHINE, locks=True, ballast=False),
}
