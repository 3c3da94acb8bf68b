"""Runs a node's heartbeat and election timers, and moves leadership away when another node should lead.

All partitions share the timers. With each heartbeat (*beat*), leaders that have lost their majority step down.
Leadership is transferred (*handed over*) when the disk hangs, before a clean stop, and when the catalog prefers another
replica; such a leader is *misplaced*. A node may host thousands of partitions, so most beats check only the leaders
that a peer does not follow, and a *scan* of all leaders is rare.
"""

import asyncio
from collections import deque
from collections.abc import Callable
from itertools import islice

from trizone.cluster.runtime.clock import Clock
from trizone.replication.effects import NOTHING
from trizone.replication.heartbeats import beat_interval
from trizone.replication.node.pacing import ELECTIONS_AT_ONCE
from trizone.replication.timing import Timing
from trizone.storagenode.replicas.campaigns import Campaigns
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PARTITIONS_PER_TURN
from trizone.storagenode.replicas.peers import Peers
from trizone.storagenode.storage.paging.fetcher import PageFetcher

HAND_OVER_LAG_MAX = 64
"""Maximum lag of the preferred leader at a hand-over. The partition serves nothing while it catches up."""
LEAD_BEFORE_HAND_OVER_S = 5.0
"""How long a replica leads before it hands over to the preferred one, which may be stopping or under repair."""
CHECKS_PER_BEAT = 3
"""Checks for silent leaders per beat interval."""
BEAT_PAUSE_FACTOR = 20
"""The pause between early beats, as a multiple of the last one's local cost. Receiving it costs more."""
REPLICAS_PER_HAND_OVER, HAND_OVERS_MAX = 64, 32
"""Limits on hand-overs to preferred leaders, each of which briefly pauses its partition.

Each beat hands over one in `REPLICAS_PER_HAND_OVER` replicas, but at least one. At most `HAND_OVERS_MAX` run at once.
"""
SCAN_PAUSE_FACTOR = 50
"""The pause after a scan of all leaders, as a multiple of its duration; at most an election timeout."""
BEATS_PER_SCAN = 64
"""Beats between scans of all partitions while all peers confirm every local leader."""
STOP_PROGRESS_TIMEOUT_S, STOP_TIMEOUT_S = 2.0, 5.0
"""How long a clean stop waits for the next replica to take over, and for all of them."""
STOP_SCALE_MAX = 4
"""systemd and Kubernetes kill a process that takes 30 s to stop."""
STOP_POLL_INTERVAL_S = 0.02
HUNG_DISK_RATIO = 5
"""A peer's disk is about as slow as a hanging one unless it is so many times faster."""


class ElectionTimers:
    """Sends a node's beats, detects silent leaders, and checks local leaders. `Campaigns` starts the elections."""

    def __init__(
        self,
        clock: Clock,
        replicas: ReplicaDirectory,
        flusher: Flusher,
        hand_overs: HandOvers,
        peers: Peers,
        timing: Timing,
        pages: PageFetcher,
    ) -> None:
        self._pages = pages
        self._clock = clock
        self._replicas = replicas
        self._flusher = flusher
        self._hand_overs = hand_overs
        self._peers = peers
        self._timing = timing
        self._campaigns = Campaigns(clock, replicas, peers.lateness, timing)
        self.watch = self._campaigns.watch
        """Reschedules a replica whose deadline may have changed."""
        self._beat_wanted = asyncio.Event()
        self._led_since: dict[int, tuple[int, float]] = {}  # by partition: the epoch led here, and since when
        self._beats_until_scan = 0  # a scan is due at 0
        self._no_scan_before = 0.0
        self._beat_at = self._previous_beat_at = 0.0
        self._postponed: dict[Callable[[], None], None] = {}  # an ordered set of the work for `after_surge`
        self._misplaced: deque[HostedReplica] = deque()  # leaders that wait to hand over to the preferred replica
        self._handing_over: list[HostedReplica] = []
        self._hand_overs_per_beat = 1

    def after_surge(self, work: Callable[[], None]) -> None:
        """Do work that no client waits for: now, or once a surge of elections is over."""
        if self._campaigns.is_surging:
            self._postponed[work] = None
        else:
            work()

    def beat_soon(self) -> None:
        """Send a beat early, for a new leader or new voters."""
        self._beat_wanted.set()

    async def run_early_beats(self) -> None:
        """Send early beats until cancelled.

        Simultaneous requests share a beat. Each beat lists all local leaders, so a slow one is followed by a pause;
        otherwise a thousand new leaders would saturate the node.
        """
        while True:
            await self._beat_wanted.wait()
            self._beat_wanted.clear()
            began = self._clock.boottime()
            self._peers.beat()
            await asyncio.sleep(min(BEAT_PAUSE_FACTOR * (self._clock.boottime() - began), self._timing.beat / 3))

    async def run_beats(self) -> None:
        """Send beats, check local leaders and look for silent remote ones, until cancelled."""
        check, interval = 0, self._timing.beat / CHECKS_PER_BEAT
        checked_at = beat_at = self._clock.boottime()
        while True:
            if self._timing.scale > 1:
                interval = beat_interval(self._timing, self._peers.leads.values()) / CHECKS_PER_BEAT
            await asyncio.sleep(interval)
            now = self._clock.boottime()
            self._peers.lateness.timer_fired(now - checked_at - interval, now)
            check, checked_at = check + 1, now
            if check == CHECKS_PER_BEAT or now - beat_at >= interval * CHECKS_PER_BEAT:
                check, beat_at = 0, now
                self._peers.beat()
                self._check_leaders()
            for partition in self._peers.overdue():
                if (hosted := self._replicas.get(partition)) is not None:
                    self._campaigns.leader_silent(hosted)
            if self._postponed and not self._campaigns.is_surging:
                postponed, self._postponed = self._postponed, {}
                for work in postponed:
                    work()

    def disk_hangs(self) -> bool:
        """Return whether the log's records, or reads of pages, wait so long that other nodes should lead.

        They should not if the disks of two peers, or of the only one that answers, are about as slow.
        """
        waited_s = max(0.0 if self._flusher.only_probes else self._flusher.hanging_for(), self._pages.hanging_for())
        if waited_s <= self._timing.flush_hang:
            return False
        peers, now = self._peers, self._clock.boottime()
        if waited_s <= self._timing.flush_hang + peers.lateness.stalled(now):
            return False
        answering = [node for node in peers.leads if now - peers.last_heard(node) < self._timing.election_max]
        as_slow = [node for node in answering if peers.vitals.disk_s(node) * HUNG_DISK_RATIO > waited_s]
        return not as_slow or len(as_slow) < min(2, len(answering))

    def _check_leaders(self) -> None:
        """Step down without a quorum, hand over if the disk hangs, and move a few leaders to their preferred nodes."""
        now = self._clock.boottime()
        self._previous_beat_at, self._beat_at = self._beat_at, now
        hangs = self.disk_hangs()
        if self._campaigns.is_surging and not hangs:
            return
        self._beats_until_scan -= 1
        if hangs or (now >= self._no_scan_before and (self._beats_until_scan <= 0 or self._needs_full_scan(now))):
            self._scan(now, hangs=hangs)
        else:
            self._check_quorums(self._unfollowed_leaders(), now)
        if not hangs and self._hand_over_misplaced(now) and not self._misplaced:
            self._beats_until_scan = 0  # there may be more of them

    def _scan(self, now: float, *, hangs: bool) -> None:
        """Check every leader's quorum. Then hand over if the disk `hangs`, or else list the misplaced leaders."""
        replicas = list(self._replicas)
        led = [hosted for hosted in replicas if hosted.replica.role == "leader"]
        self._beats_until_scan = BEATS_PER_SCAN
        self._hand_overs_per_beat = max(1, len(replicas) // REPLICAS_PER_HAND_OVER)
        checked_all = self._check_quorums(led, now)
        if hangs:
            self._hand_over_batch(led)
        elif checked_all:
            self._find_misplaced(led, now)
            scan_s = self._clock.boottime() - now
            self._no_scan_before = now + min(SCAN_PAUSE_FACTOR * scan_s, self._timing.election_min)

    def _check_quorums(self, led: list[HostedReplica], now: float) -> bool:
        """Make leaders without a quorum step down, and return whether all were checked.

        Only `PARTITIONS_PER_TURN` step down in one call. That is safe, because the remaining ones have no lease.
        """
        extension, room = self._peers.lateness.extension(now), PARTITIONS_PER_TURN
        for hosted in led:
            if (effects := hosted.replica.elections.check_quorum(now, extension)) is not NOTHING:
                hosted.raft.perform(effects)
                room -= 1
                if not room:
                    return False
        return True

    def _hand_over_batch(self, led: list[HostedReplica]) -> None:
        """Start hand-overs until `ELECTIONS_AT_ONCE` are under way. The other leaders serve until their turn."""
        staying = [hosted for hosted in led if not hosted.replica.handing_over]
        room = ELECTIONS_AT_ONCE - (len(led) - len(staying))
        for hosted in staying:
            if room <= 0:
                return
            room -= bool(self._hand_overs.to_any(hosted))

    async def hand_over_all(self) -> None:
        """Before a clean stop, hand over all leaders, for as long as peers keep taking over."""
        led = {hosted: hosted.replica.epoch for hosted in self._replicas if hosted.replica.role == "leader"}
        began = progress_at = now = self._clock.boottime()
        scale = min(self._timing.scale, STOP_SCALE_MAX)
        while led and now - progress_at < STOP_PROGRESS_TIMEOUT_S * scale and now - began < STOP_TIMEOUT_S * scale:
            self._hand_over_batch(list(led))
            await asyncio.sleep(STOP_POLL_INTERVAL_S)
            now = self._clock.boottime()
            if any(hosted.replica.epoch > epoch for hosted, epoch in led.items()):
                progress_at = now
            led = {
                hosted: epoch
                for hosted, epoch in led.items()
                if hosted.replica.role == "leader" and hosted.replica.epoch == epoch
            }

    def _needs_full_scan(self, now: float) -> bool:
        """Return whether more leaders may lack their majority than `_unfollowed_leaders` returns."""
        timeout_s = self._timing.election_min / 2
        return any(
            beats.silent(now, timeout_s) or len(beats.refused) > PARTITIONS_PER_TURN
            for beats in self._peers.leads.values()
        )

    def _unfollowed_leaders(self) -> list[HostedReplica]:
        """Return leaders that some peer does not follow, such as those of a table that is being created."""
        refused = [each for beats in self._peers.leads.values() for each in islice(beats.refused, PARTITIONS_PER_TURN)]
        return [hosted for hosted in map(self._replicas.get, refused) if hosted is not None]

    def _find_misplaced(self, led: list[HostedReplica], now: float) -> None:
        """List the leaders that have served long enough, and whose preferred replica can take over."""
        before, self._led_since = self._led_since, {}
        self._misplaced.clear()
        for hosted in led:
            if not hosted.serving:
                continue
            epoch, since = before.get(hosted.partition_id, (0, now))
            since = since if epoch == hosted.replica.epoch else now
            self._led_since[hosted.partition_id] = hosted.replica.epoch, since
            if now - since >= LEAD_BEFORE_HAND_OVER_S and self._preferred_successor(hosted, now):
                self._misplaced.append(hosted)

    def _hand_over_misplaced(self, now: float) -> bool:
        """Hand over this beat's share of the misplaced leaders. Return whether any was taken from the queue."""
        self._handing_over = [hosted for hosted in self._handing_over if hosted.replica.handing_over]
        count = min(self._hand_overs_per_beat, HAND_OVERS_MAX - len(self._handing_over), len(self._misplaced))
        for _ in range(count):
            hosted = self._misplaced.popleft()
            unchanged = hosted.serving and hosted.replica.epoch == self._led_since[hosted.partition_id][0]
            if not (unchanged and (to := self._preferred_successor(hosted, now))):
                continue
            if self._peers.lacks_state(hosted, to):  # it would not campaign; an empty Append asks again
                hosted.raft.perform(hosted.replica.sending.not_followed(to))
            else:
                self._hand_overs.to(hosted, to)
                self._handing_over.append(hosted)
        return count > 0

    def _preferred_successor(self, hosted: HostedReplica, now: float) -> int:
        """Return the preferred leader, if that is another replica and can take over; else 0."""
        to = self._hand_overs.preferred(hosted.partition_id)
        return to if to not in (0, hosted.replica.replica) and self._can_take_over(hosted, to, now) else 0

    def _can_take_over(self, hosted: HostedReplica, to: int, now: float) -> bool:
        """Return whether replica `to` would serve soon: it votes, answers, and has nearly all of the log.

        One missed beat rules it out. A peer's silence starts a scan, which must not hand over to that very peer.
        """
        replica, beats = hosted.replica, self._peers.leads.get(hosted.nodes.get(to, 0))
        if beats is None or beats.last_answer_at < max(self._previous_beat_at, now - self._timing.lease):
            return False
        if to not in replica.membership.voters or replica.membership.is_log_only(to):
            return False
        match = replica.match_of(to)
        behind = None if match is None else replica.last_position - match
        return behind is not None and behind <= HAND_OVER_LAG_MAX and to not in replica.sending.installing_peers

    async def run_deadlines(self) -> None:
        """Tick replicas at their deadlines and start their elections, until cancelled."""
        await self._campaigns.run()
