"""Decides which log segments must be kept. Pure.

All partitions of a node share one log, which is deleted from its start in whole files, the segments. `trimmer.py`
acts on these rules.

A segment may be trimmed when all its entries are:
- applied, and covered by their store's checkpoint (`releasing.py`);
- matched by the followers. Under half the log's bound all followers count, above half only live ones, and above three
  quarters none, so lagging followers get a snapshot;
- older than `log_keep_seconds`, within which a retried write is answered from its entry, unless the log is above three
  quarters of its bound.

The followers of a large store learn from their leader what the others lack (`slowest`), and obey all three rules. Other
followers skip the second. While a log replica stands in for a silent one, every full replica keeps all its entries, up
to half the log's bound.
"""

from collections.abc import Callable
from typing import Final

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.custody import Custody

KEEP_FOR_ALL: Final = 1 / 2
"""Up to this share of the log's bound (`log_bytes_max`), entries are kept for every follower that lacks them."""
KEEP_FOR_LIVE: Final = 3 / 4
"""Up to this share they are kept for followers on live nodes, and above it for none."""
_ABSENT_NODE: Final = 0
"""No node has this id, so it is never live."""
BOUND_PER_STORED_BYTE: Final = 3
"""Times the largest store. Half of the bound then outlasts the rebuild of a replica under heavy writes."""


class SegmentAges:
    """Tracks when each segment became full. Segments from before this process count from its start."""

    def __init__(self) -> None:
        self._since: dict[int, float] = {}  # segment → when it was first seen full
        self._next = 0  # the first segment that has not been seen full

    def observe(self, oldest: int, current: int, now: float) -> None:
        """Record that the log now has the segments from `oldest` to `current`, of which all but the last are full."""
        for segment in range(max(oldest, self._next), current):
            self._since[segment] = now
        self._next = max(self._next, current)
        for segment in [segment for segment in self._since if segment < oldest]:
            del self._since[segment]

    def oldest_full_after(self, time: float, current: int) -> int:
        """Return the oldest segment that became full after `time`, or `current` if there is none."""
        return min((segment for segment, since in self._since.items() if since > time), default=current)


def first_needed(
    hosted: HostedReplica, custody: Custody, leased: int | None, keeps_for: Callable[[int], bool] | None
) -> int:
    """Return the first position of a replica's log that must not be trimmed.

    `leased` is the first position that a peer will need after the file that it is fetching (`leases.py`).
    `keeps_for` takes a node's id, and says whether to keep the entries that its follower lacks. None ignores all
    followers. A replica that has lost its state keeps its whole log for the rebuild.
    """
    replica = hosted.replica
    if replica.lacks_state and not hosted.is_halted:  # a halted one has stopped applying, but has kept its store
        return 0
    needed = min(custody.trimmable(hosted), replica.applied) + 1
    # If another replica leads, that one sends the entries, so a nearly full log need not keep them.
    if leased is not None and (keeps_for is not None or replica.role == "leader" or not replica.leader):
        needed = min(needed, leased)
    if keeps_for is not None and replica.membership.has_log_only and not replica.log_only and keeps_for(_ABSENT_NODE):
        return 0  # the replica for which a log replica stands in is no member, but may return and catch up
    if keeps_for is None:
        return needed
    if replica.role != "leader":
        if not ((lacked := replica.lacked) and hosted.store.is_known_large):
            return needed
        return min(needed, _kept_for(hosted, lacked.by_any if keeps_for(_ABSENT_NODE) else lacked.by_live))
    for peer in [member.replica for member in replica.membership.members if member.replica != replica.replica]:
        match = replica.match_of(peer)
        if match is not None and peer not in replica.sending.installing_peers and keeps_for(hosted.node_of(peer)):
            needed = min(needed, _kept_for(hosted, match + 1))
    return needed


def _kept_for(hosted: HostedReplica, lacked: int) -> int:
    """Return the first position to keep for a peer that lacks the entries from `lacked` on, if there are any.

    An Append names the epoch of the entry before its own. After a restart, only that entry may tell it.
    """
    return lacked - 1 if lacked <= hosted.replica.last_position else lacked


def adapted_bound(least: int, before: int, *, log_bytes: int, stored_bytes: int, free_bytes: int) -> int:
    """Return the log's bound beside a largest store of this size, within the space that the log has or could get.

    While there is space, it falls from `before` only as the log does, so deleting a large table does not stop writes.
    `free_bytes` is negative if the log must give space back.
    """
    wanted = max(BOUND_PER_STORED_BYTE * stored_bytes, min(before, log_bytes * 3 // 2))
    return max(least, min(wanted, log_bytes + free_bytes))
