"""A node's load level, and the table that says from which level each job yields to clients, and how much."""

from collections.abc import Callable
from enum import Enum, IntEnum
from functools import partial
from operator import sub
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.pace import BUSY_RATE, CLIENTS_LINGER_S, SAMPLE_INTERVAL_S, TimeShare

BUSY_REQUESTS: Final = 500
"""Requests per second. A few scans alone stay below it."""
LOADED_SHARE: Final = 0.25
LOADED_EVENTS: Final = 20
"""Log flushes or requests per second that are more than housekeeping."""
PAGE_WAIT_LINGER_S: Final = 1.0
SOURCE_LINGER_S: Final = 5.0


class LoadLevel(IntEnum):
    """How much clients need the node."""

    IDLE = 0
    PEERS = 1  # only peers have clients, which wait for this node as a follower
    LIGHT = 2  # it has a client
    LOADED = 3  # clients take over `LOADED_SHARE` of its time
    BUSY = 4  # it gets over `BUSY_REQUESTS`, besides those of jobs


class NodeJob(Enum):
    """From the level `yields_from` on, a job keeps `share` of the node's time, or `rate` times its rate limit.

    Rebuilds and repairs restore safety, so they have only a rate. The node's own jobs do not poll for their turn, so
    they would starve background requests in a common share. Searches and long reads have their own ways to yield.
    """

    BACKGROUND_REQUESTS = "requests of backups, exports and loads", LoadLevel.PEERS, 0.25, 1
    OWN_JOBS = "index backfills", LoadLevel.PEERS, 0.25, 1
    LIVE_COPIES = "copies of rows for splits and encryption", LoadLevel.PEERS, 0.25, 1
    SNAPSHOTS = "rebuilds, repairs, compaction and copies of rows", LoadLevel.LOADED, 1, BUSY_RATE
    SCRUB = "the scrub", LoadLevel.LOADED, 1, BUSY_RATE
    BACKUPS = "backups", LoadLevel.BUSY, 1, BUSY_RATE  # auto-admin applies this rate
    SEARCHES = "vector searches, which then use one thread", LoadLevel.LOADED, 1, 1
    LONG_READS = "clients' long reads, which then pause between slices", LoadLevel.BUSY, 1, 1

    def __init__(self, title: str, yields_from: LoadLevel, share: float, rate: float) -> None:
        self.title, self.yields_from, self.share, self.rate = title, yields_from, share, rate


class LoadGauge:
    """Derives the level from counters that the serving code raises. They count from the node's start."""

    def __init__(self, clock: Clock) -> None:
        self.requests = 0
        self.background_requests = 0  # those for which no client waits
        self.client_seconds = 0.0  # spent on clients' requests as they arrived
        self.queued_seconds = 0.0  # spent on queued requests, other than background ones
        self.flushes: Callable[[], int] = lambda: 0
        self.peers_have_clients: Callable[[], bool] = lambda: False
        self.shares = {job: TimeShare(clock, partial(self.slows, job), job.share) for job in NodeJob if job.share < 1}
        self._clock = clock
        self._counts: tuple[float, ...] = (0, 0, 0, 0, 0)
        self._own = self._disk = LoadLevel.IDLE
        self._sampled_at = self._clients_until = self._page_waits_until = self._source_until = float("-inf")

    def note_page_wait(self) -> None:
        """Record that a client's request or an apply has waited for pages from the disk."""
        self._page_waits_until = self._clock.boottime() + PAGE_WAIT_LINGER_S

    def note_loaded_source(self) -> None:
        """Record that the source of a snapshot is loaded. It may share this machine or its disks."""
        self._source_until = self._clock.boottime() + SOURCE_LINGER_S

    def current(self) -> LoadLevel:
        """Return the level, which is measured anew after `SAMPLE_INTERVAL_S`."""
        now = self._clock.boottime()
        if now - self._sampled_at >= SAMPLE_INTERVAL_S:
            self._sample(now)
        return self._own or (LoadLevel.PEERS if self.peers_have_clients() else LoadLevel.IDLE)

    def slows(self, job: NodeJob, *, counts_source: bool = True) -> bool:
        """Return whether `job` must yield now. Jobs with a rate read the disk, so its other users slow them too.

        An answer for a peer must not count the source, or two nodes could keep each other slow.
        """
        level = self.current()
        if job.rate < 1:
            now = self._clock.boottime()
            is_source_loaded = counts_source and now < self._source_until
            disk = LoadLevel.LOADED if is_source_loaded else self._disk
            level = LoadLevel.BUSY if now < self._page_waits_until else max(level, disk)
        return level >= job.yields_from

    def _sample(self, now: float) -> None:
        counts = self.requests, self.background_requests, self.client_seconds, self.queued_seconds, self.flushes()
        passed_s = now - self._sampled_at
        requests, background, client_s, queued_s, flushes = map(sub, counts, self._counts)
        self._counts, self._sampled_at = counts, now
        if client_s and passed_s <= CLIENTS_LINGER_S:  # an older count does not say when it rose
            self._clients_until = now + CLIENTS_LINGER_S
        is_heavy = client_s + queued_s > LOADED_SHARE * passed_s
        # Jobs cause requests and flushes too. If those raised the level itself, a job would yield to its own work.
        has_traffic = max(requests, flushes) > LOADED_EVENTS * passed_s
        self._disk = LoadLevel.LOADED if is_heavy or has_traffic else LoadLevel.IDLE
        if requests - background > BUSY_REQUESTS * passed_s:
            self._own = LoadLevel.BUSY
        elif now < self._clients_until:
            self._own = LoadLevel.LOADED if is_heavy else LoadLevel.LIGHT
        else:
            self._own = LoadLevel.IDLE
