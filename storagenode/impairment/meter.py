"""Measures a node's disk, event loop and links, from counters that it keeps anyway.

`monitor.py` calls `Meter.read` twice a second, and `judge.py` decides from the result whether the node is *impaired*,
so that its leaders should move. The disk is timed by the log's flushes or, while there are none, by a test write, the
*probe*. The event loop is timed by how late the heartbeat timer fires, and links by the heartbeats' round trips.
"""

from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from trizone.storagenode.impairment.judge import Examination
from trizone.storagenode.impairment.shortage import ResourceTotals
from trizone.storagenode.impairment.signs import Signs
from trizone.storagenode.replicas.elections import CHECKS_PER_BEAT
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.storage.paging.fetcher import FetchPurpose

LOOP_WINDOW_S: Final = 2.0
"""Lateness is averaged over this time. It is shorter than the default `impaired_after`, so one stall impairs nobody."""
SLOW_READ_S: Final = 0.5
"""A shorter read of pages says nothing about the disk, since it may have waited for the node's own other reads."""
ANSWER_AGE_MAX_S: Final = 2.0
"""An older round trip says nothing about a link."""


class _LoopTotals(NamedTuple):
    at: float
    late_s: float
    cpu_s: float


class Meter:
    """Turns running totals into recent measurements. `cpu_seconds` returns the CPU time that the process has used."""

    def __init__(
        self,
        parts: NodeParts,
        cpu_seconds: Callable[[], float],
        loop_faults: Callable[[], int],
        core_wait_s: Callable[[], float],
    ) -> None:
        self.slowest_round_trip_s = 0.0
        self.has_flushed = False
        """Whether a flush has ended between the last two readings."""
        self._is_ephemeral = parts.settings.ephemeral  # it neither syncs nor probes
        self._flusher = parts.flusher
        self._peers = parts.peers
        self._pages = parts.pages
        self._cpu_seconds = cpu_seconds
        self._loop_faults = loop_faults
        self._core_wait_s = core_wait_s
        self._timer_interval_s = parts.settings.beat_interval / CHECKS_PER_BEAT
        self._totals: deque[_LoopTotals] = deque()
        self._flushes, self._flush_total_s, self._probes = 0, 0.0, 0
        self._disk_s = 0.0

    def read(self, now: float, transfer_s: float = 0.0) -> Examination:
        """Return the measurements since the last reading, together with the best link's transfer time."""
        late_share, cpu_share = self._loop_shares(now)
        # `leads` has the state of this node's heartbeats to each peer.
        round_trips = [
            beats.round_trip_s for beats in self._peers.leads.values() if now - beats.last_answer_at < ANSWER_AGE_MAX_S
        ]
        self.slowest_round_trip_s = max(round_trips, default=0.0)
        disk_s = 0.0 if self._is_ephemeral else max(self._finished_flush_s(), self._flusher.hanging_for())
        if (read_s := self._pages.hanging_for()) >= SLOW_READ_S:
            disk_s = max(disk_s, read_s)
        # The shortest round trip counts: only if all links are slow is this node the likely cause.
        measured = Signs(late_share, disk_s, min(round_trips, default=0.0), transfer_s)
        unexplained = measured.without_own_work(cpu_share, self._timer_interval_s)
        return Examination(measured, unexplained, max(self._flusher.busy_for(), read_s))

    def totals(self, now: float) -> ResourceTotals:
        """Return the counters that show what the node is short of."""
        pages, of_clients = self._pages, (FetchPurpose.REQUEST, FetchPurpose.APPLY)
        return ResourceTotals(
            now,
            self._cpu_seconds(),
            self._peers.lateness.total_s,
            self._loop_faults(),
            pages.client_waits,
            sum(pages.waited_s[each] for each in of_clients),
            pages.reads,
            self._core_wait_s(),
        )

    def _loop_shares(self, now: float) -> tuple[float, float]:
        """Return the shares of the recent time by which timers ran late, and in which the process computed."""
        totals, last = self._totals, _LoopTotals(now, self._peers.lateness.total_s, self._cpu_seconds())
        totals.append(last)
        while len(totals) > 2 and now - totals[1].at >= LOOP_WINDOW_S:
            totals.popleft()
        first = totals[0]
        elapsed_s = max(now - first.at, LOOP_WINDOW_S)
        return min(1.0, (last.late_s - first.late_s) / elapsed_s), (last.cpu_s - first.cpu_s) / elapsed_s

    def _finished_flush_s(self) -> float:
        """Return the mean duration of the new flushes, or else that of a new probe, or else the last value."""
        flusher = self._flusher
        self.has_flushed = flusher.flushes > self._flushes
        if self.has_flushed:
            self._disk_s = (flusher.seconds.sum - self._flush_total_s) / (flusher.flushes - self._flushes)
        elif flusher.probes > self._probes:
            self._disk_s = flusher.probe_s
        self._flushes, self._flush_total_s, self._probes = flusher.flushes, flusher.seconds.sum, flusher.probes
        return self._disk_s
