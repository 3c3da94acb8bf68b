"""Chooses the storage node for a request, and decides what follows a failed attempt. Pure: the time is an argument.

The executor asks `Routes` where to send. It calls `after_refusal` when a node replies that it cannot serve a request,
and `after_break` when a stream breaks, and carries out the decision that they return. Nothing here does
I/O, but these functions update the `Routes` and the request's `RetryCounts`.

An epoch is Raft's term. A request for the leader carries the latest known one, and a replica in any other epoch refuses
it with `STALE_EPOCH`.

Known leaders are hints. They start as the catalog's preferred leaders, and refusals and replies correct them. A retry
keeps its operation id. It is immediate if there is a new routing hint or another replica to try, at most `HOPS_MAX`
times in a row; otherwise it backs off from 20 to 100 ms.

A replica that lags may refuse an eventually consistent read as stale. The read then begins a *search*, which asks each
other replica once. If none is current, the least stale one becomes the partition's *last resort*, whose stale answers
are accepted for a while. A `log_only` replica votes but has no items. An *impaired* node reports that it is unwell, as
with a slow disk.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sized
from dataclasses import dataclass
from typing import Protocol

import msgspec

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.requests.call import DiskFullError, TableLockedError
from trizone.cluster.requests.stale_replicas import REMEMBERED_S, LastResort, ReplicaSearch
from trizone.cluster.requests.zone_reads import ZoneReads
from trizone.cluster.wire import common_pb2
from trizone.dynamo.backoff import Backoff
from trizone.dynamo.errors import ApiError, in_doubt, unavailable

PAUSE_MIN = 0.020
PAUSE_MAX = 0.100
"""The bounds of the backoff before a retry, in seconds."""
_BACKOFF = Backoff(PAUSE_MIN, PAUSE_MAX)
HOPS_MAX = 2
"""Consecutive retries without backoff: enough to try each of three replicas once."""
SUSPICION_S = 0.5
"""Seconds for which a node that broke its stream or fell silent is asked only if there is no other."""
STALE_AVOIDED_S = 2.0
"""The same for a replica that has refused a read as stale."""
IMPAIRED_AVOIDED_S = 10.0
"""Seconds for which a node that says it is impaired gets no reads to relieve a busy leader."""

KEYLESS_MAX = 30
"""Consecutive refusals by replicas that lack the table's keys before a request fails: about a second."""

UNANSWERED_SLACK = 64
"""Eventually consistent reads avoid a node whose outstanding requests exceed twice another node's plus this many."""

_Reason = common_pb2.Refusal


@dataclass(frozen=True, slots=True)
class Retry:
    """Retry after `pause` seconds at `node`, or route again if `node` is 0."""

    node: int
    pause: float


@dataclass(frozen=True, slots=True)
class AwaitCatalog:
    """Fetch the newest catalog before going on.

    Once the table has reached `schema_version`, the caller must plan the request anew. 0 means that only the partition
    map was wrong, so the same request is sent again.
    """

    schema_version: int


@dataclass(frozen=True, slots=True)
class Fail:
    """End the request with this error, because trying again would not help."""

    error: ApiError


type Next = Retry | AwaitCatalog | Fail


class RetryCounts(msgspec.Struct, kw_only=True):
    """A request's retry counters.

    `hops` counts its consecutive immediate retries, `pauses` all its backoffs, and `keyless` the consecutive refusals
    by replicas that lack the table's encryption keys. `search` is set while a read looks for a current replica.
    """

    hops: int = 0
    pauses: int = 0
    keyless: int = 0
    search: ReplicaSearch | None = None

    def again(self, node: int, *, is_immediate: bool) -> Retry:
        """Count and return a retry at `node`: immediate with `is_immediate` if hops remain, else after a backoff.

        Callers set `is_immediate` whenever an immediate retry may succeed, also if they merely try the next replica.
        """
        if is_immediate and self.hops < HOPS_MAX:
            self.hops += 1
            return Retry(node, 0.0)
        self.hops = 0
        pause = _BACKOFF.delay(self.pauses)
        self.pauses += 1
        return Retry(node, pause)


@dataclass(frozen=True, slots=True)
class SentVersions:
    """The routing state with which a refused request was sent.

    `any_replica`: it does not need the leader. `may_have_written`: it may have taken effect, such as in an earlier
    attempt, so an error must not promise that nothing was written. `tries`: the request's own counters, which
    `after_refusal` updates in place.
    """

    schema_version: int
    epoch: int
    tries: RetryCounts
    any_replica: bool = False
    may_have_written: bool = False


class LaneLoad(Protocol):
    """A node's outstanding requests from this process. A lane is the executor's stream to one node."""

    @property
    def unanswered(self) -> Sized:
        """Requests that were sent and are not answered."""
        ...


class Routes:
    """This process's hints about leaders and node health. Only a router with a zone has `zone_reads`."""

    def __init__(self, zone_reads: ZoneReads | None = None) -> None:
        self.zone_reads = zone_reads
        self.last_resorts: dict[int, LastResort] = {}  # by partition without a current replica
        self.further_gets: defaultdict[int, int] = defaultdict(int)  # node → its groups' gets beyond the first of each
        self._impaired: dict[int, float] = {}  # node → until when
        self.leaders: dict[int, int] = {}  # partition → node
        self._epochs: dict[int, int] = {}  # partition → epoch, learned from refusals
        self._suspects: dict[int, float] = {}  # node → until when
        self._absent: dict[tuple[int, int], float] = {}  # (partition, node without a current replica) → until when
        self._size_after_pruning = 0

    def keep_only(self, exists: Callable[[int], object]) -> None:
        """Forget the partitions for which `exists` is false, once the hints have doubled since the last time."""
        if self._size() > 2 * self._size_after_pruning:
            self.leaders = {partition: node for partition, node in self.leaders.items() if exists(partition)}
            self._epochs = {partition: epoch for partition, epoch in self._epochs.items() if exists(partition)}
            self._absent = {place: until for place, until in self._absent.items() if exists(place[0])}
            self.last_resorts = {partition: it for partition, it in self.last_resorts.items() if exists(partition)}
            self._size_after_pruning = self._size()

    def _size(self) -> int:
        return len(self.leaders) + len(self._epochs) + len(self._absent) + len(self.last_resorts)

    def epoch(self, partition: int) -> int:
        """Return the partition's latest known epoch, or 0."""
        return self._epochs.get(partition, 0)

    def leader_node(self, partition: Partition, now: float) -> int:
        """Return the presumed leader's node, or the next replica's if that node is avoided."""
        leader = self.leaders.get(partition.id)
        if leader is None:
            preferred = partition.replica(partition.preferred_leader)
            leader = preferred.node if preferred else partition.replicas[0].node
        if not (self._suspects or self._absent) or not self._is_avoided(partition.id, leader, now):
            return leader
        return self.next_node(partition, leader, now)

    def next_node(self, partition: Partition, after: int, now: float) -> int:
        """Return the node of the partition's next replica after `after`, skipping avoided nodes if possible."""
        nodes = [place.node for place in partition.replicas]
        start = nodes.index(after) + 1 if after in nodes else 0
        ring = nodes[start:] + nodes[:start]
        return next((node for node in ring if not self._is_avoided(partition.id, node, now)), ring[0])

    def any_node(self, partition: Partition, loads: Mapping[int, LaneLoad], now: float) -> int:
        """Return the node for a request that any replica can serve. `loads` has the nodes with an open stream.

        The leader's node is preferred unless it is much busier than the others. Leaders are spread over all nodes, so
        the load stays balanced, and the reads join messages that are sent anyway. The leader also has a client's latest
        write, which followers learn of a heartbeat later.
        """
        leader = self.leaders.get(partition.id)
        if leader is None or self._suspects or self._absent:  # otherwise this saves a call on the hot path
            leader = self.leader_node(partition, now)
        load = loads.get(leader)
        if load is None or (count := len(load.unanswered) + self.further_gets[leader]) <= UNANSWERED_SLACK:
            return leader
        return self._least_busy_node(partition, leader, count, loads, now)

    def nearby_node(self, partition: Partition, loads: Mapping[int, LaneLoad], now: float) -> int:
        """Return a node as `any_node` does, but prefer a usable replica in this process's zone to the leader."""
        node = self.zone_reads.node_for(partition, now) if self.zone_reads else 0
        if not node or _is_unexpired(self._impaired, node, now):
            return self.any_node(partition, loads, now)
        load = loads.get(node)
        if load is None or (count := len(load.unanswered) + self.further_gets[node]) <= UNANSWERED_SLACK:
            return node
        return self._least_busy_node(partition, node, count, loads, now)

    def with_last_resort(self, partition: Partition, node: int, tries: RetryCounts, now: float) -> tuple[int, bool]:
        """Return the node for a read, and whether it accepts a stale answer there. A node of 0 means any.

        The partition's last resort is used, unless the read is searching or is meant for another node. Now and then
        one read is made to search again.
        """
        resort = self.last_resorts.get(partition.id)
        if resort is None or tries.search is not None or node not in (0, resort.node):
            return node, False
        if now >= resort.until or self.suspected(resort.node, now):
            del self.last_resorts[partition.id]
            return node, False
        if not node and now >= resort.search_at:
            resort.search_at = now + REMEMBERED_S
            tries.search = ReplicaSearch.after(partition, resort.node)
            return resort.node, False
        return resort.node, True

    def staying_node(self, partition: Partition, chosen: int, tried: int, now: float) -> int:
        """Return `chosen` if it keeps a full replica. Otherwise prefer a node that does, other than the one `tried`.

        A removed replica gets no more entries, not even that of its removal, and answers from its frozen store until
        auto-admin has it dropped. The oldest replica is taken instead, because the newest may still be catching up.
        """
        staying = [place.node for place in partition.wanted_voters if not place.log_only]
        if chosen in staying:
            return chosen
        usable = (node for node in staying if node != tried and not self._is_avoided(partition.id, node, now))
        return next(usable, chosen)

    def _least_busy_node(
        self, partition: Partition, preferred: int, preferred_load: int, loads: Mapping[int, LaneLoad], now: float
    ) -> int:
        """Return the node with the fewest outstanding requests, unless `preferred` has only moderately more."""
        best, best_load = preferred, preferred_load
        for place in partition.wanted_voters:  # a leaving replica may get no more entries
            if place.log_only or _is_unexpired(self._impaired, place.node, now):
                continue
            load = loads.get(place.node)
            node_load = len(load.unanswered) + self.further_gets[place.node] if load is not None else 0
            if node_load < best_load and not self._is_avoided(partition.id, place.node, now):
                best, best_load = place.node, node_load
        return best if preferred_load > 2 * best_load + UNANSWERED_SLACK else preferred

    def _is_avoided(self, partition: int, node: int, now: float) -> bool:
        """Whether the node is suspected, or recently reported that it has no current replica of this partition."""
        return self.suspected(node, now) or _is_unexpired(self._absent, (partition, node), now)

    def suspected(self, node: int, now: float) -> bool:
        """Return whether the node failed in the last `SUSPICION_S`, and has not answered since."""
        return _is_unexpired(self._suspects, node, now)

    def suspect(self, node: int, now: float) -> None:
        """Avoid a node that broke its stream, was unreachable or fell silent, and forget which partitions it led."""
        self._suspects[node] = now + SUSPICION_S
        if self.zone_reads:
            self.zone_reads.note_failure(node, now)
        self._forget_leaders_on(node)

    def note_impaired(self, node: int, now: float) -> None:
        """Forget which partitions an impaired node led, so that each need not learn that from its slow refusal."""
        if not _is_unexpired(self._impaired, node, now):
            self._impaired[node] = now + IMPAIRED_AVOIDED_S
            self._forget_leaders_on(node)

    def _forget_leaders_on(self, node: int) -> None:
        for partition in [partition for partition, leader in self.leaders.items() if leader == node]:
            del self.leaders[partition]

    def heard(self, node: int) -> None:
        """Stop suspecting a node, because it has answered."""
        if self._suspects:
            self._suspects.pop(node, None)
        if self.zone_reads:
            self.zone_reads.heard(node)

    def learn(self, partition: int, node: int, epoch: int = 0) -> bool:
        """Record that `node` leads the partition, in `epoch` if given. Returns False for a stale hint."""
        if epoch and not self.learn_epoch(partition, epoch):
            return False
        self.leaders[partition] = node
        return True

    def learn_epoch(self, partition: int, epoch: int) -> bool:
        """Record that the partition has reached `epoch`. Return False, and record nothing, if a later one is known."""
        if epoch < self._epochs.get(partition, 0):
            return False
        self._epochs[partition] = epoch
        return True

    def forget_epoch(self, partition: int) -> None:
        """Discard the known epoch, to learn it again from the replicas."""
        self._epochs.pop(partition, None)

    def note_missing_replica(self, partition: int, node: int, now: float) -> None:
        """Record that `node` lacks a replica that the map lists: its disk is new, or its catalog lags."""
        self._absent[partition, node] = now + SUSPICION_S
        self.forget_leader(partition, node)

    def note_stale_replica(self, partition: int, node: int, now: float) -> None:
        """Record that the replica on `node` is behind, or that its node wants no reads."""
        self._absent[partition, node] = now + STALE_AVOIDED_S
        self.forget_leader(partition, node)

    def forget_leader(self, partition: int, node: int) -> None:
        """Drop the hint about the partition's leader, if it names `node`."""
        if self.leaders.get(partition) == node:
            del self.leaders[partition]


def _is_unexpired[Key](times: dict[Key, float], key: Key, now: float) -> bool:
    """Return whether `now` is before the key's expiry time in `times`. An entry that has expired is deleted."""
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
    """Update `routes` from the refusal by `node`, and return what to do with the request."""
    sent.tries.keyless = sent.tries.keyless + 1 if refusal.reason == _Reason.KEY_UNAVAILABLE else 0
    if refusal.impaired:
        routes.note_impaired(node, now)
    if sent.any_replica and routes.zone_reads:
        routes.zone_reads.note_refusal(partition.id, node, now)
    match refusal.reason:
        case _Reason.KEY_REFUSED:  # a ValidationException promises that nothing was written
            return Fail(in_doubt(refusal.detail) if sent.may_have_written else TableLockedError(refusal.detail))
        case _Reason.KEY_UNAVAILABLE if sent.tries.keyless >= KEYLESS_MAX:
            return Fail(in_doubt(refusal.detail) if sent.may_have_written else unavailable(refusal.detail))
        case _Reason.NOT_READY | _Reason.OVERLOADED | _Reason.NOT_LEADER if sent.any_replica:
            return _replica_refused(routes, partition, node, refusal, sent, now)
        case _Reason.STALE_EPOCH if refusal.leader_node == node:
            return _stale_epoch(routes, partition, node, refusal, sent, now)
        case _Reason.NOT_LEADER | _Reason.STALE_EPOCH | _Reason.KEY_UNAVAILABLE:  # another replica may have the keys
            return _not_leader(routes, partition, node, refusal, sent, now)
        case _Reason.NOT_READY:  # from a leader that cannot serve yet, or a node that is still opening the replica
            routes.learn(partition.id, node, refusal.epoch)
            return sent.tries.again(node, is_immediate=False)
        case _Reason.OVERLOADED:
            return sent.tries.again(node, is_immediate=False)
        case _Reason.NO_SUCH_PARTITION:
            routes.note_missing_replica(partition.id, node, now)
            return AwaitCatalog(0)
        case _Reason.OUT_OF_RANGE:
            return _out_of_range(routes, node, refusal, sent)
        case _Reason.SCHEMA_CHANGED:
            return _schema_changed(routes, partition, node, refusal, sent, now)
        case _Reason.DISK_FULL:
            return Fail(DiskFullError(refusal.detail))
        case _Reason.WRONG_CLUSTER:
            routes.suspect(node, now)  # another cluster's node has taken over the address
            return sent.tries.again(routes.next_node(partition, node, now), is_immediate=False)
    return sent.tries.again(0, is_immediate=False)


def _replica_refused(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    """Go on with a read that any replica may serve."""
    if refusal.HasField("stale_at"):
        _note_stale(routes, partition, node, refusal, sent.tries, now)
    if refusal.reason == _Reason.NOT_LEADER and refusal.leader_node:
        routes.learn(partition.id, refusal.leader_node, refusal.epoch)
    return _next_replica(routes, partition, node, sent.tries, now)


def _schema_changed(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    if refusal.schema_version > sent.schema_version:
        return AwaitCatalog(refusal.schema_version)
    if sent.any_replica:  # this replica lags, and may never catch up
        routes.note_missing_replica(partition.id, node, now)
        return _next_replica(routes, partition, node, sent.tries, now)
    return sent.tries.again(node, is_immediate=False)  # the node's catalog is older than ours


def after_break(routes: Routes, partition: Partition, node: int, tries: RetryCounts, now: float) -> Next:
    """Return a retry at the next replica, for a request whose node disconnected or fell silent.

    Its outcome is unknown. The caller has already called `routes.suspect` for the node.
    """
    return _next_replica(routes, partition, node, tries, now)


def _next_replica(routes: Routes, partition: Partition, node: int, tries: RetryCounts, now: float) -> Retry:
    """Retry at the replica after `node`. A search goes on to its next one, and ends at its last resort."""
    search = tries.search
    if search is None:
        return tries.again(routes.next_node(partition, node, now), is_immediate=True)
    if node in search.untried:
        search.untried.remove(node)
    if search.untried:
        return tries.again(search.untried.pop(0), is_immediate=True)
    tries.search = None
    routes.last_resorts[partition.id] = LastResort.chosen(search.best_node, now)
    return tries.again(search.best_node, is_immediate=True)


def _note_stale(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, tries: RetryCounts, now: float
) -> None:
    """Avoid a replica that has refused a read as stale, and begin a search for a current one."""
    routes.note_stale_replica(partition.id, node, now)
    tries.search = tries.search or ReplicaSearch.after(partition, node, refusal.leader_node)
    tries.search.found_stale(node, refusal.stale_at)


def _not_leader(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    """Retry at the leader that the refusal names, unless that hint is stale or suspected; then try the next replica."""
    routes.forget_leader(partition.id, node)
    hint = refusal.leader_node
    if hint and hint != node and routes.learn(partition.id, hint, refusal.epoch) and not routes.suspected(hint, now):
        return sent.tries.again(hint, is_immediate=True)
    routes.learn_epoch(partition.id, refusal.epoch)
    return sent.tries.again(routes.next_node(partition, node, now), is_immediate=True)


def _out_of_range(routes: Routes, node: int, refusal: common_pb2.Refusal, sent: SentVersions) -> Next:
    """Route again if the refusal describes the split that moved the key; otherwise wait for a newer catalog.

    The executor has already added that split to its partition map.
    """
    if not refusal.HasField("split"):
        return AwaitCatalog(0)
    for child in (refusal.split.left, refusal.split.right):
        routes.learn(child, refusal.leader_node or node)  # the parent's leader is their first
    return sent.tries.again(0, is_immediate=True)


def _stale_epoch(
    routes: Routes, partition: Partition, node: int, refusal: common_pb2.Refusal, sent: SentVersions, now: float
) -> Next:
    """Handle a node that says it leads, but refuses the request's epoch. Retry there unless a later epoch is known."""
    if routes.learn(partition.id, node, refusal.epoch):
        return sent.tries.again(node, is_immediate=refusal.epoch > sent.epoch)
    # Either this node lags, or the epoch came from a candidate that never won. Learn the epoch again.
    routes.forget_leader(partition.id, node)
    routes.forget_epoch(partition.id)
    return sent.tries.again(routes.next_node(partition, node, now), is_immediate=True)
