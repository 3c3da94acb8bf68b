"""Routing and retry decisions for requests. Pure: the time is an argument.

Known leaders are hints. They start as the catalog's preferred leaders, and refusals and replies correct them. A retry
keeps its operation id. It is immediate if there is a new routing hint, at most `HOPS_MAX` times in a row; otherwise it
backs off from 20 to 100 ms.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sized
from dataclasses import dataclass
from typing import Protocol, TypeAlias, TypeVar

import msgspec

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import DiskFullError, TableLockedError
from trizone.cluster.wire import common_pb2
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import ApiError, in_doubt, unavailable

PAUSE_MIN = 0.020
PAUSE_MAX = 0.100
_BACKOFF = Backoff(PAUSE_MIN, PAUSE_MAX)
HOPS_MAX = 2
"""Consecutive retries without backoff: enough to try each of three replicas once."""
SUSPICION = 0.5
"""Seconds for which a node that broke its stream or fell silent is asked only if there is no other."""

KEYLESS_MAX = 30
"""Consecutive refusals by replicas that lack the table's keys before a request fails: about a second."""

UNANSWERED_SLACK = 64
"""How many more outstanding requests than another a node may have before eventually consistent reads avoid it."""

_Reason = common_pb2.Refusal


@dataclass(frozen=True, slots=True)
class Retry:
    """Retry after `pause` seconds at `node`, or route again if `node` is 0."""

    node: int
    pause: float


@dataclass(frozen=True, slots=True)
class AwaitCatalog:
    """Get the newest catalog first. `schema_version`: what the table must have reached for a new plan; 0: only the
    partition map was wrong."""

    schema_version: int


@dataclass(frozen=True, slots=True)
class Fail:
    """Trying again would not help."""

    error: ApiError


Next: TypeAlias = Retry | AwaitCatalog | Fail


class RetryCounts(msgspec.Struct, kw_only=True):
    """A request's retry counters: consecutive immediate retries, and backoffs."""

    hops: int = 0
    pauses: int = 0
    keyless: int = 0

    def again(self, node: int, *, news: bool) -> Retry:
        """Retry immediately if there is a new hint (`news`) and hops remain; otherwise back off."""
        if news and self.hops < HOPS_MAX:
            self.hops += 1
            return Retry(node, 0.0)
        self.hops = 0
        pause = _BACKOFF.delay(self.pauses)
        self.pauses += 1
        return Retry(node, pause)


@dataclass(frozen=True, slots=True)
class SentVersions:
    """The routing state with which a refused request was sent."""

    schema_version: int
    epoch: int
    tries: RetryCounts
    any_replica: bool = False
    may_have_written: bool = False


class LaneLoad(Protocol):
    """A node's outstanding requests from this process."""

    @property
    def unanswered(self) -> Sized:
        """Requests that were sent and are not answered."""
        ...


class Routes:
    """This process's hints about leaders and node health."""

    def __init__(self) -> None:
        self._leaders: dict[int, int] = {}  # partition → node
        self._epochs: dict[int, int] = {}  # partition → epoch, learned from refusals
        self._suspects: dict[int, float] = {}  # node → until when
        self._absent: dict[tuple[int, int], float] = {}  # (partition, node that has no replica of it) → until when
        self._kept = 0

    def keep_only(self, exists: Callable[[int], object]) -> None:
        """Forget dropped partitions, once the hints have doubled since the last time."""
        if self._size() > 2 * self._kept:
            self._leaders = {partition: node for partition, node in self._leaders.items() if exists(partition)}
            self._epochs = {partition: epoch for partition, epoch in self._epochs.items() if exists(partition)}
            self._absent = {place: until for place, until in self._absent.items() if exists(place[0])}
            self._kept = self._size()

    def _size(self) -> int:
        return len(self._leaders) + len(self._epochs) + len(self._absent)

    def epoch(self, partition: int) -> int:
        """The partition's latest known epoch; 0 if none."""
        return self._epochs.get(partition, 0)

    def leader_node(self, partition: Partition, now: float) -> int:
        """The node for a request that needs the leader."""
        leader = self._leaders.get(partition.id)
        if leader is None:
            preferred = partition.replica(partition.preferred_leader)
            leader = preferred.node if preferred else partition.replicas[0].node
        if not (self._suspects or self._absent) or not self._avoided(partition.id, leader, now):
            return leader
        return self.next_node(partition, leader, now)

    def next_node(self, partition: Partition, after: int, now: float) -> int:
        """The node of the partition's next member after `after`, skipping avoided nodes if possible."""
        nodes = [place.node for place in partition.replicas]
        start = nodes.index(after) + 1 if after in nodes else 0
        ring = nodes[start:] + nodes[:start]
        return next((node for node in ring if not self._avoided(partition.id, node, now)), ring[0])

    def any_node(self, partition: Partition, loads: Mapping[int, LaneLoad], now: float) -> int:
        """The node for a request that any replica can serve. `loads` has the nodes with an open stream.

        The leader's node is preferred unless it is much busier than the others. Leaders are spread over all nodes, so
        the load stays balanced, and the reads join messages that are sent anyway. The leader also has a client's latest
        write, which followers learn of a beat later.
        """
        leader = self.leader_node(partition, now)
        load = loads.get(leader)
        if load is None or len(load.unanswered) <= UNANSWERED_SLACK:
            return leader
        return self._idlest(partition, leader, len(load.unanswered), loads, now)

    def _idlest(self, partition: Partition, leader: int, owed: int, loads: Mapping[int, LaneLoad], now: float) -> int:
        """The node with the fewest outstanding requests, unless the leader's has only slightly more."""
        best, least = leader, owed
        for place in partition.replicas:
            load = loads.get(place.node)
            owes = len(load.unanswered) if load is not None else 0
            if owes < least and not self._avoided(partition.id, place.node, now):
                best, least = place.node, owes
        return best if owed > 2 * least + UNANSWERED_SLACK else leader

    def _avoided(self, partition: int, node: int, now: float) -> bool:
        """Whether the node is suspected, or recently reported that it has no replica of this partition."""
        return self.suspected(node, now) or _until(self._absent, (partition, node), now)

    def suspected(self, node: int, now: float) -> bool:
        """Whether the node failed recently."""
        return _until(self._suspects, node, now)

    def suspect(self, node: int, now: float) -> None:
        """The node broke its stream, could not be reached, or fell silent."""
        self._suspects[node] = now + SUSPICION
        for partition in [partition for partition, leader in self._leaders.items() if leader == node]:
            del self._leaders[partition]

    def heard(self, node: int) -> None:
        """The node answered."""
        if self._suspects:
            self._suspects.pop(node, None)

    def learn(self, partition: int, node: int, epoch: int = 0) -> bool:
        """Record that `node` leads the partition, in `epoch` if given. Returns False for a stale hint."""
        if epoch and not self.learn_epoch(partition, epoch):
            return False
        self._leaders[partition] = node
        return True

    def learn_epoch(self, partition: int, epoch: int) -> bool:
        """The partition has reached `epoch`. False when that is older than what is known."""
        if epoch < self._epochs.get(partition, 0):
            return False
        self._epochs[partition] = epoch
        return True

    def forget_epoch(self, partition: int) -> None:
        """Discard the known epoch, to learn it again from the replicas."""
        self._epochs.pop(partition, None)

    def absent(self, partition: int, node: int, now: float) -> None:
        """Record that `node` lacks a replica that the map lists: its disk is new, or its catalog lags."""
        self._absent[partition, node] = now + SUSPICION
        self.disbelieve(partition, node)

    def disbelieve(self, partition: int, node: int) -> None:
        """`node` does not lead the partition."""
        if self._leaders.get(partition) == node:
            del self._leaders[partition]


_Key = TypeVar("_Key")


def _until(times: dict[_Key, float], key: _Key, now: float) -> bool:
    """Whether `now` is before the key's time; forgets a time that has passed."""
    until = times.get(key)
    if until is None:
        return False
    if until > now:
        return True
    del times[key]
    return False


def after_refusal(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    """What to do with a request that `node` refused. Learns from the refusal."""
    sent.tries.keyless = sent.tries.keyless + 1 if refusal.reason == _Reason.KEY_UNAVAILABLE else 0
    match refusal.reason:
        case _Reason.KEY_REFUSED:  # a ValidationException promises that nothing was written
            return Fail(in_doubt(refusal.detail) if sent.may_have_written else TableLockedError(refusal.detail))
        case _Reason.KEY_UNAVAILABLE if sent.tries.keyless >= KEYLESS_MAX:
            return Fail(in_doubt(refusal.detail) if sent.may_have_written else unavailable(refusal.detail))
        case _Reason.NOT_READY | _Reason.OVERLOADED | _Reason.NOT_LEADER if sent.any_replica:
            if refusal.reason == _Reason.NOT_LEADER and refusal.leader_node:
                routes.learn(partition.id, refusal.leader_node, refusal.epoch)
            return sent.tries.again(routes.next_node(partition, node, now), news=True)
        case _Reason.NOT_LEADER | _Reason.KEY_UNAVAILABLE:
            return _not_leader(routes, partition, node, refusal, sent, now)
        case _Reason.STALE_EPOCH:
            if refusal.leader_node == node:
                return _stale_epoch(routes, partition, node, refusal, sent, now)
            return _not_leader(routes, partition, node, refusal, sent, now)
        case _Reason.NOT_READY:
            routes.learn(partition.id, node, refusal.epoch)
            return sent.tries.again(node, news=False)
        case _Reason.OVERLOADED:
            return sent.tries.again(node, news=False)
        case _Reason.NO_SUCH_PARTITION:
            routes.absent(partition.id, node, now)
            return AwaitCatalog(0)
        case _Reason.OUT_OF_RANGE:
            return _out_of_range(routes, node, refusal, sent)
        case _Reason.SCHEMA_CHANGED:
            if refusal.schema_version > sent.schema_version:
                return AwaitCatalog(refusal.schema_version)
            return sent.tries.again(node, news=False)  # the node's catalog is older than ours
        case _Reason.DISK_FULL:
            return Fail(DiskFullError(refusal.detail))
        case _Reason.WRONG_CLUSTER:
            routes.suspect(node, now)  # another cluster's node has taken over the address
            return sent.tries.again(routes.next_node(partition, node, now), news=False)
    return sent.tries.again(0, news=False)


def after_break(routes: Routes, partition: Partition, node: int, tries: RetryCounts, now: float) -> Next:
    """What to do with a request whose node disconnected or fell silent. Its outcome is unknown."""
    return tries.again(routes.next_node(partition, node, now), news=True)


def _not_leader(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    routes.disbelieve(partition.id, node)
    hint = refusal.leader_node
    if hint and hint != node and routes.learn(partition.id, hint, refusal.epoch) and not routes.suspected(hint, now):
        return sent.tries.again(hint, news=True)
    routes.learn_epoch(partition.id, refusal.epoch)
    return sent.tries.again(routes.next_node(partition, node, now), news=True)


def _out_of_range(routes: Routes, node: int, refusal: common_pb2.Refusal, sent: SentVersions) -> Next:
    if not refusal.HasField("split"):
        return AwaitCatalog(0)
    for child in (refusal.split.left, refusal.split.right):
        routes.learn(child, refusal.leader_node or node)  # the parent's leader is their first
    return sent.tries.again(0, news=True)


def _stale_epoch(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    if routes.learn(partition.id, node, refusal.epoch):
        return sent.tries.again(node, news=refusal.epoch > sent.epoch)
    # Either this node lags, or the epoch came from a candidate that never won. Learn the epoch again.
    routes.disbelieve(partition.id, node)
    routes.forget_epoch(partition.id)
    return sent.tries.again(routes.next_node(partition, node, now), news=True)
