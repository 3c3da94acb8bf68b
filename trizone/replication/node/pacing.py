"""Flow control for the elections of one node: how many run at once, and how much longer timeouts are under load.

A storage node's `Campaigns` starts its elections through an `ElectionWindow`. Storage nodes and auto-admin's members
report delays to a `Lateness`, and lengthen their timeouts by its estimates. Times are in seconds, and `NEVER` is minus
infinity: a time before all others.

Nothing here affects safety. Leases always expire in real time, without any extension.
"""

from collections import OrderedDict, deque
from collections.abc import Hashable

from trizone.replication.lease import NEVER
from trizone.replication.timing import Timing

ELECTIONS_AT_ONCE = 128
"""Enough to share network messages and log flushes, and few enough to finish well within an election timeout on a busy
core. It is a target, not a cap: it is divided among only the groups that have partitions waiting, and each of them gets
at least `GROUP_SHARE_MIN`.
"""
GROUP_SHARE_MIN = 8
"""The concurrent elections that each group of nodes may run, however many groups wait."""
EXTENSION_TIMEOUTS_MAX = 4
"""Late votes extend a timeout by at most this many times `election_max`."""


class ElectionWindow:
    """Admits waiting partitions to elections as fast as earlier elections finish.

    A group is not a Raft group, but the set of nodes that hold a partition's voters, which many partitions may share.
    Each group has its own share of the window, so that partitions without a reachable majority do not hold up the
    others.
    """

    def __init__(self) -> None:
        self._waiting: dict[Hashable, OrderedDict[int, None]] = {}  # a queue of partitions, by group
        self._running: dict[Hashable, dict[int, float]] = {}  # start times, oldest first
        self._groups: dict[int, Hashable] = {}  # the group of each waiting or running partition

    def enqueue(self, partition: int, group: Hashable) -> None:
        """Queue the partition behind the others of its group, ending its previous election."""
        self.remove(partition)
        self._groups[partition] = group
        self._waiting.setdefault(group, OrderedDict())[partition] = None

    def remove(self, partition: int) -> bool:
        """Remove a partition whose election is over or no longer needed. Return whether it was waiting or running."""
        if partition not in self._groups:
            return False
        group = self._groups.pop(partition)
        for groups in (self._waiting, self._running):
            if partition in groups.get(group, ()):
                del groups[group][partition]
                if not groups[group]:
                    del groups[group]
        return True

    def expire(self, started_before: float) -> None:
        """Free the slots of elections that have run for too long."""
        for running in list(self._running.values()):
            for partition in [partition for partition, at in running.items() if at < started_before]:
                self.remove(partition)

    def admit(self, now: float) -> list[int]:
        """Return the partitions that may start an election now. Each keeps its slot until `remove` or `expire`."""
        admitted = []
        share = max(GROUP_SHARE_MIN, ELECTIONS_AT_ONCE // max(1, len(self._waiting)))
        for group, waiting in list(self._waiting.items()):
            running = self._running.setdefault(group, {})
            while waiting and len(running) < share:
                partition, _ = waiting.popitem(last=False)
                running[partition] = now
                admitted.append(partition)
            if not waiting:
                del self._waiting[group]
        return admitted


class Lateness:
    """Estimates how much to add to election timeouts, so that an overloaded node does not depose healthy leaders.

    The extension is zero unless votes arrive late or this node itself has just stalled.
    """

    def __init__(self, timing: Timing) -> None:
        self._timing = timing
        self._extension_max = EXTENSION_TIMEOUTS_MAX * timing.election_max
        self._requested_at: OrderedDict[tuple[int, int], float] = OrderedDict()  # by (partition, epoch)
        self._vote_delay, self._vote_delay_until = 0.0, NEVER
        self._stalls: deque[tuple[float, float]] = deque()  # (end, duration)
        self.total_s = 0.0
        """The sum of all delays of the periodic timer."""

    def votes_requested(self, partition: int, epoch: int, now: float) -> None:
        """Start timing the election of a local candidate in `epoch`.

        Pre-votes are not timed, because their retries cannot be told apart.
        """
        self._requested_at.setdefault((partition, epoch), now)
        while self._requested_at and now - next(iter(self._requested_at.values())) > self._extension_max:
            self._requested_at.popitem(last=False)

    def vote_received(self, partition: int, epoch: int, now: float) -> None:
        """Measure the delay of a vote reply. Only an election's first counts, so one slow peer extends nothing.

        A delay of up to a quarter of `election_min` counts as normal and clears the estimate. A longer one becomes the
        estimate, for the length of two election timeouts that are extended by it.
        """
        delay = now - self._requested_at.pop((partition, epoch), NEVER)  # infinite for a later or untimed reply
        if delay <= self._extension_max:
            self._vote_delay = delay if delay > self._timing.election_min / 4 else 0.0
            self._vote_delay_until = now + 2 * (delay + self._timing.election_max)

    def timer_fired(self, late_by: float, now: float) -> None:
        """Record a stall if a periodic timer ran more than one beat (heartbeat) interval late.

        A node that stalled has neither sent beats nor read its peers' messages.
        """
        self.total_s += late_by
        if late_by > self._timing.beat / self._timing.scale:
            self._stalls.append((now, late_by))

    def stalled(self, now: float) -> float:
        """Return the total seconds of the stalls that ended within the last election timeout."""
        while self._stalls and now - self._stalls[0][0] > self._timing.election_min:
            self._stalls.popleft()
        return sum(duration for _, duration in self._stalls) if self._stalls else 0.0

    def extension(self, now: float) -> float:
        """Return the seconds to add to every election timeout, which are never negative."""
        return max(self.stalled(now), self._vote_delay if now < self._vote_delay_until else 0.0)
