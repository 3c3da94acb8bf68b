"""Timers for heartbeats, deadlines and silent leaders. All partitions of a node share them."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from itertools import islice

from trizone.cluster.runtime.clock import Clock
from trizone.replication.effects import NOTHING
from trizone.replication.node.pacing import ELECTIONS_AT_ONCE
from trizone.replication.timing import Timing
from trizone.storagenode.replicas.campaigns import Campaigns
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PARTITIONS_PER_TURN
from trizone.storagenode.replicas.peers import Peers

HAND_OVER_ENTRIES = 64
"""Maximum lag of the preferred leader at a hand-over. The partition serves nothing while it catches up."""
SETTLED_SECONDS = 5.0
"""How long a replica leads before it hands over to the preferred one, which may be stopping or under repair."""
CHECKS_PER_BEAT = 3
"""Checks for silent leaders per beat interval."""
BEAT_PAUSES = 20
"""The pause between early beats, as a multiple of the last one's local cost. Receiving it costs more."""
HAND_OVER_PART, HAND_OVERS_MAX = 64, 32
"""Limits on hand-overs to preferred leaders, each of which briefly pauses its partition.

Each beat hands over one in `HAND_OVER_PART` replicas, but at least one. At most `HAND_OVERS_MAX` run at once.
"""
SCAN_PAUSES = 50
"""The pause after a scan of all leaders, as a multiple of its duration; at most an election timeout."""
CALM_BEATS = 64
"""Beats between checks of each partition while all peers confirm every local leader."""
STOP_SECONDS, STOP_SECONDS_MAX = 2.0, 5.0
"""How long a clean stop waits for the next replica to take over, and for all of them."""
STOP_STEP_SECONDS = 0.02


class ElectionTimers:
    """Drives beats, election timeouts and the replicas' own deadlines."""

    def __init__(
        self,
        clock: Clock,
        replicas: ReplicaDirectory,
        flusher: Flusher,
        hand_overs: HandOvers,
        peers: Peers,
        timing: Timing,
    ) -> None:
        self._clock = clock
        self._replicas = replicas
        self._flusher = flusher
        self._hand_overs = hand_overs
        self._peers = peers
        self._timing = timing
        self._campaigns = Campaigns(clock, replicas, peers.lateness, timing)
        self._beat_wanted = asyncio.Event()
        self._led: dict[int, tuple[int, float]] = {}  # by partition: the epoch that is led here, and since when
        self._beats_left = 0  # until the next check of all partitions
        self._rests_until = 0.0
        self._beat_at = self._previous_beat_at = 0.0
        self._postponed: dict[Callable[[], None], None] = {}
        self._misplaced: deque[HostedReplica] = deque()  # settled leaders whose partitions prefer another
        self._handing: list[HostedReplica] = []
        self._hand_overs_per_beat = 1

    def watch(self, hosted: HostedReplica) -> None:
        """The replica's deadline may have changed."""
        self._campaigns.watch(hosted)

    def after_surge(self, work: Callable[[], None]) -> None:
        """Do work that no client waits for: now, or once a surge of elections is over."""
        if self._campaigns.surging:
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
            await asyncio.sleep(min(BEAT_PAUSES * (self._clock.boottime() - began), self._timing.beat / 3))

    async def run_beats(self) -> None:
        """Beat, and look for silent leaders, until cancelled."""
        check, interval = 0, self._timing.beat / CHECKS_PER_BEAT
        checked_at = beaten_at = self._clock.boottime()
        while True:
            await asyncio.sleep(interval)
            now = self._clock.boottime()
            self._peers.lateness.timer_fired(now - checked_at - interval, now)
            check, checked_at = check + 1, now
            if check == CHECKS_PER_BEAT or now - beaten_at >= self._timing.beat:
                check, beaten_at = 0, now
                self._peers.beat()
                self._check_leaders()
            for partition in self._peers.overdue():
                if (hosted := self._replicas.get(partition)) is not None:
                    self._campaigns.leader_silent(hosted)
            if self._postponed and not self._campaigns.surging:
                postponed, self._postponed = self._postponed, {}
                for work in postponed:
                    work()

    def disk_hangs(self) -> bool:
        """Whether the log's flush takes so long that other nodes should lead."""
        stalled = self._peers.lateness.stalled(self._clock.boottime())
        return self._flusher.hanging_for() > self._timing.flush_hang + stalled

    def _check_leaders(self) -> None:
        """Step down without a quorum, hand over if the disk hangs, and move a few leaders to their preferred nodes."""
        now = self._clock.boottime()
        self._previous_beat_at, self._beat_at = self._beat_at, now
        hangs = self.disk_hangs()
        if self._campaigns.surging and not hangs:
            return
        self._beats_left -= 1
        if hangs or (now >= self._rests_until and (self._beats_left <= 0 or self._in_doubt(now))):
            self._scan(now, hangs=hangs)
        else:
            self._check_quorums(self._unfollowed(), now)
        if not hangs and self._hand_over_some(now) and not self._misplaced:
            self._beats_left = 0  # there may be more of them

    def _scan(self, now: float, *, hangs: bool) -> None:
        replicas = list(self._replicas)
        led = [hosted for hosted in replicas if hosted.replica.role == "leader"]
        self._beats_left = CALM_BEATS
        self._hand_overs_per_beat = max(1, len(replicas) // HAND_OVER_PART)
        checked_all = self._check_quorums(led, now)
        if hangs:
            self._hand_over_next(led)
        elif checked_all:
            self._find_misplaced(led, now)
            self._rests_until = now + min(SCAN_PAUSES * (self._clock.boottime() - now), self._timing.election_min)

    def _check_quorums(self, led: list[HostedReplica], now: float) -> bool:
        """Whether all were checked: only some step down with each beat. That is safe, as the others have no lease."""
        extension, room = self._peers.lateness.extension(now), PARTITIONS_PER_TURN
        for hosted in led:
            if (effects := hosted.replica.elections.check_quorum(now, extension)) is not NOTHING:
                hosted.perform(effects)
                room -= 1
                if not room:
                    return False
        return True

    def _hand_over_next(self, led: list[HostedReplica]) -> None:
        """Start hand-overs until a window of them is under way. The other leaders serve until their turn."""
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
        while led and now - progress_at < STOP_SECONDS and now - began < STOP_SECONDS_MAX:
            self._hand_over_next(list(led))
            await asyncio.sleep(STOP_STEP_SECONDS)
            now = self._clock.boottime()
            if any(hosted.replica.epoch > epoch for hosted, epoch in led.items()):
                progress_at = now
            led = {
                hosted: epoch
                for hosted, epoch in led.items()
                if hosted.replica.role == "leader" and hosted.replica.epoch == epoch
            }

    def _in_doubt(self, now: float) -> bool:
        """Whether more leaders may lack their majority than `_unfollowed` names."""
        timeout_s = self._timing.election_min / 2
        return any(
            beats.silent(now, timeout_s) or len(beats.refused) > PARTITIONS_PER_TURN
            for beats in self._peers.leads.values()
        )

    def _unfollowed(self) -> list[HostedReplica]:
        """Leaders that some peer does not follow, such as those of a table that is being created."""
        refused = [each for beats in self._peers.leads.values() for each in islice(beats.refused, PARTITIONS_PER_TURN)]
        return [hosted for hosted in map(self._replicas.get, refused) if hosted is not None]

    def _find_misplaced(self, led: list[HostedReplica], now: float) -> None:
        before, self._led = self._led, {}
        self._misplaced.clear()
        for hosted in led:
            if not hosted.serving:
                continue
            epoch, since = before.get(hosted.partition_id, (0, now))
            since = since if epoch == hosted.replica.epoch else now
            self._led[hosted.partition_id] = hosted.replica.epoch, since
            if now - since >= SETTLED_SECONDS and self._successor(hosted, now):
                self._misplaced.append(hosted)

    def _hand_over_some(self, now: float) -> bool:
        self._handing = [hosted for hosted in self._handing if hosted.replica.handing_over]
        count = min(self._hand_overs_per_beat, HAND_OVERS_MAX - len(self._handing), len(self._misplaced))
        for _ in range(count):
            hosted = self._misplaced.popleft()
            unchanged = hosted.serving and hosted.replica.epoch == self._led[hosted.partition_id][0]
            if not (unchanged and (to := self._successor(hosted, now))):
                continue
            if self._peers.lacks_state(hosted, to):  # it would not stand; an empty append asks again
                hosted.perform(hosted.replica.sending.not_followed(to))
            else:
                self._hand_overs.to(hosted, to)
                self._handing.append(hosted)
        return count > 0

    def _successor(self, hosted: HostedReplica, now: float) -> int:
        """The preferred leader, if that is another replica and can take over; else 0."""
        to = self._hand_overs.preferred(hosted.partition_id)
        return to if to not in (0, hosted.replica.replica) and self._can_take_over(hosted, to, now) else 0

    def _can_take_over(self, hosted: HostedReplica, to: int, now: float) -> bool:
        """Whether the other replica would serve soon: it votes, answers, and has nearly all of the log.

        One missed beat rules it out. A peer's silence starts a scan, which must not hand over to that very peer.
        """
        replica, beats = hosted.replica, self._peers.leads.get(hosted.nodes.get(to, 0))
        if beats is None or beats.last_answer_at < max(self._previous_beat_at, now - self._timing.lease):
            return False
        if to not in replica.membership.voters or replica.membership.is_log_only(to):
            return False
        match = replica.match_of(to)
        behind = None if match is None else replica.last_position - match
        return behind is not None and behind <= HAND_OVER_ENTRIES and to not in replica.sending.installing_peers

    async def run_deadlines(self) -> None:
        """Tick replicas when they asked for it, until cancelled."""
        await self._campaigns.run()
