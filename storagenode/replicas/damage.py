"""Records known damage to a replica's rows, and decides what the replica may still serve."""

from __future__ import annotations

from typing import Final, NamedTuple


class Damage(NamedTuple):
    """The damage state of one replica. An empty `reason` means no damage.

    `hidden`: any row may be wrong or missing, not only those that fail their checksums. `disowned`: the local snapshot
    and log are not trusted either. `beyond_repair`: no node has the data to rebuild the rows.
    """

    reason: str = ""
    hidden: bool = False
    disowned: bool = False
    beyond_repair: bool = False
    covers: int = 0
    """The position that a peer's snapshot must cover, because the local log is damaged there."""
    unreadable: bool = False
    """The only problem is a read error on the log. The replica recovers fully if the disk does."""
    snapshot_corrupt: bool = False
    """A repair has read the local snapshot and found it damaged."""

    @property
    def snapshot_useless(self) -> bool:
        """Whether no repair will use the local snapshot. Log damage does not count, as a restart may read the log."""
        return self.snapshot_corrupt or (self.disowned and not self.covers)

    @property
    def refuses(self) -> bool:
        """Whether the replica serves nothing. If no node has an intact copy of a row, the other rows are served."""
        return bool(self.reason) and (self.hidden or not self.beyond_repair)


NO_DAMAGE: Final = Damage()
