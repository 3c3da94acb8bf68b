"""Remembers the latest failures and elections that the nodes' reports show, for the console. Pure.

Auto-admin's leader calls `observe` periodically with its *view*, which has a `NodeSeen` for each connected storage
node. In that, `since` is when its connection began, and `leads` has the partitions that it leads.
"""

from collections import deque
from collections.abc import Collection, Iterator, Mapping
from typing import Final

from trizone.autoadmin.plans.view import SILENT_SECONDS, LeaderSeen, NodeSeen, View
from trizone.cluster.wire import admin_pb2

EVENTS_KEPT: Final = 100


class EventLog:
    """Compares each view with the one before. `events` are oldest first, and only in this member's memory."""

    def __init__(self) -> None:
        self.events: deque[admin_pb2.ClusterEvent] = deque(maxlen=EVENTS_KEPT)
        self._nodes: dict[int, NodeSeen | None] = {}  # None for a node that is down
        self._leaders: dict[int, LeaderSeen] = {}

    def forget_view(self) -> None:
        """Keep the events, but compare nothing with the time before this member stopped leading."""
        self._nodes, self._leaders = {}, {}

    def observe(
        self, names: Mapping[int, str], partitions: Collection[int], view: View, now: float, wall: float
    ) -> None:
        """Record what has changed. `names` are those of the nodes, and `now` is on the view's clock."""
        live = view.live(now)
        for node in sorted(names, key=live.__contains__):  # down nodes first: a failure precedes its elections
            # Skip a node that has not yet had the time to report to this leader.
            if node in live or node in self._nodes or view.silence(node, now) > SILENT_SECONDS * view.timer_scale:
                for change in self._changes(node, view.nodes[node] if node in live else None):
                    self.events.append(admin_pb2.ClusterEvent(time=wall, text=f"{names[node]} {change}"))
        self._nodes = {node: seen for node, seen in self._nodes.items() if node in names}
        if len(self._leaders) > 2 * len(partitions):  # forget deleted partitions, once there are many
            self._leaders = {id_: leader for id_, leader in self._leaders.items() if id_ in partitions}

    def _changes(self, node: int, new: NodeSeen | None) -> Iterator[str]:
        """Store the node's new state, which is None if it is down, and yield a phrase for each change."""
        is_known, old = node in self._nodes, self._nodes.get(node)
        self._nodes[node] = new
        if new is None:
            if old or not is_known:
                yield f"is down; it led {_partitions(len(old.leads))}" if old and old.leads else "is down"
            return
        if is_known and (old is None or old.since != new.since):
            yield "has reconnected" if old else "is up again"
        impairment = new.report.impairment
        if impairment.reason != (old.report.impairment.reason if old else ""):
            yield (
                f"is impaired ({impairment.reason}): {impairment.detail}"
                if impairment.reason
                else "is no longer impaired"
            )
        if old is None or old.leads is not new.leads:  # a report without changes keeps the same object
            gained = new.leads.keys() - (old.leads if old else ())
            if count := sum(self._takes_over(each, new.leads[each]) for each in gained):
                yield f"took over {_partitions(count)}"

    def _takes_over(self, partition: int, leader: LeaderSeen) -> bool:
        """Note the partition's leader, and return whether it has replaced another node."""
        former = self._leaders.get(partition, leader)
        if leader.epoch < former.epoch:  # a node that was frozen does not know yet that it was deposed
            return False
        self._leaders[partition] = leader
        return leader.node != former.node


def _partitions(count: int) -> str:
    return f"{count:,} partition{'' if count == 1 else 's'}"
