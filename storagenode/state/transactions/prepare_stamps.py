"""Dates a global table's transactional writes by their prepare, which is when they read their items.

A commit may follow its prepare by minutes, as after an outage. With the commit's stamp, it would replace all that other
regions have written meanwhile. So the items get the stamp of their *marks*, the locks that the prepare has left, and
only the change rows have the time of the commit.

A commit is *late* if it comes more than `LATE_MS` after its prepare. The partition remembers the position of the last
one, so that a promise about undelivered stamps needs no scan of all waiting changes.
"""

from typing import Final

from trizone.dynamo import codec
from trizone.storagenode.state.commands.transactions import Mark
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreRows, WriteBatch

LATE_MS: Final = 2_000
"""A coordinator that lives commits sooner, unless it has to wait for an election."""

_ROW: Final = b"late commit"


def dated_by_prepare(mark: Mark, commit_stamp: int) -> tuple[int, int]:
    """Return the flags and the stamp of the item that a mark becomes.

    The mark's stamp is the higher one only if the partition's clock was wrong, and has been set back since.
    """
    is_late = commit_stamp - mark.stamp > codec.make_stamp(LATE_MS, 0)
    return codec.COMMITTED_LATE if is_late else 0, min(mark.stamp, commit_stamp)


def save_late_commit(position: int, batch: WriteBatch) -> None:
    """Add the position of a late commit to the batch."""
    batch.meta[_ROW] = layout.checked(position.to_bytes(8, "little"))


def last_late_commit(store: StoreRows) -> int:
    """Return the applied position of the last late commit, or 0. Raises StoreBroken."""
    value = store.meta(_ROW)
    return 0 if value is None else int.from_bytes(layout.unchecked(value), "little")
