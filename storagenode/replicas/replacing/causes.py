"""Why a replica's store is replaced, and the rules that differ by cause. Pure.

`replacer.py` builds a new store and *swaps* it in, following the `RULES` of its cause. The disk's *reserve* is the free
space below which clients' growing writes are refused.
"""

from enum import Enum, auto
from typing import Final, NamedTuple


class Cause(Enum):
    """The reasons to replace a store."""

    REPAIR = auto()
    """A damaged store is rebuilt from the replica's whole log."""
    REOPENING = auto()
    """A store that was in doubt has been verified at its checkpoint, and replaces its empty stand-in."""
    PEER = auto()
    """Another replica's file is installed."""
    COMPACTION = auto()
    """A file with much unused space is replaced by a compact copy."""
    ENCRYPTION = auto()
    """An unencrypted store is replaced by an encrypted copy."""
    CHILD = auto()
    """A split's child gets its first state."""
    PARENT = auto()
    """A split's parent gives up its children's rows."""


class Room(Enum):
    """How much of the free space a new store may take."""

    UNCHECKED = auto()
    """It is simply tried, since the replica is useless without it, or since it frees space."""
    PART_OF_RESERVE = auto()
    """It leaves the disk's reserve, or half of the free space if that is less."""
    ABOVE_RESERVE = auto()


class Resumption(Enum):
    """How the replica goes on with the new store."""

    SAME_ROWS = auto()
    """The rows are the same, so the replica just goes on.

    A transfer of the old file would not notice either, so there is no swap until it has ended.
    """
    NEW_MACHINE = auto()
    """It gets a new state machine, because it has other rows at the same log position."""
    REPLAY = auto()
    """It applies its log from the new store's position."""
    INSTALL = auto()
    """As `REPLAY`, but the log records the snapshot first, and restarts there if it cannot continue it."""


class CauseRules(NamedTuple):
    """The rules of one cause.

    With `locks`, it takes the lock under which a node copies one store at a time. A `live` build only ends a copy that
    has followed the replica's writes, so nothing may be awaited between it and the swap, and its first checkpoint
    chooses it afterwards. Any other new store is chosen before the swap, so that no start returns to a damaged one.
    """

    room: Room
    resumption: Resumption
    locks: bool
    live: bool = False
    is_built: bool = False
    """The new store is ready beforehand, so it waits only for its own replica's other replacements."""


RULES: Final = {
    Cause.REPAIR: CauseRules(Room.UNCHECKED, Resumption.REPLAY, locks=True),
    Cause.REOPENING: CauseRules(Room.UNCHECKED, Resumption.REPLAY, locks=True),
    Cause.PEER: CauseRules(Room.PART_OF_RESERVE, Resumption.INSTALL, locks=True, is_built=True),
    Cause.COMPACTION: CauseRules(Room.PART_OF_RESERVE, Resumption.SAME_ROWS, locks=True, live=True),
    # It frees nothing, so it must not cause a refusal of writes.
    Cause.ENCRYPTION: CauseRules(Room.ABOVE_RESERVE, Resumption.SAME_ROWS, locks=True, live=True),
    # Clients wait from the seal until this swap, and another copy can take minutes.
    Cause.CHILD: CauseRules(Room.PART_OF_RESERVE, Resumption.REPLAY, locks=False, live=True),
    Cause.PARENT: CauseRules(Room.UNCHECKED, Resumption.NEW_MACHINE, locks=True, live=True),
}
