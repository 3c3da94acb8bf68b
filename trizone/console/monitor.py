"""Surveys the cluster on demand. All pages of a session share one survey, and without pages there is none."""

from __future__ import annotations

import threading
import time
from typing import Final

from trizone.client.cluster_client import ClusterClient
from trizone.cluster.clients.survey import PATH, QUICK_PATH
from trizone.cluster.faults.model import DEFAULT_SECONDS, FaultStatus
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.console.model.capacity_view import TableThrottling
from trizone.console.model.cluster_view import ClusterPicture, events_between, stopped_nodes
from trizone.errors import ClientError

EVENTS_KEPT: Final = 100
QUICK_SURVEYS_MAX: Final = 20
QUICK_PARTITIONS_MAX: Final = 300
"""With more, healthy nodes may miss the quick survey and would have to report twice."""
FAULTS_TIMEOUT_S: Final = 1.0
"""The first auto-admin lists the faults, and the page must work while it is down."""
CATALOG_S: Final = 3.0
UNWATCHED_S: Final = 30.0
"""The changes in a longer gap between surveys are no events, because their times are unknown."""


class ClusterMonitor:
    """`events` has Unix times and sentences, newest first."""

    def __init__(self, client: ClusterClient) -> None:
        self.events: list[tuple[float, str]] = []
        self._client = client
        self._lock = threading.Lock()
        self._picture: ClusterPicture | None = None
        self._taken_at = 0.0
        self._quick_surveys = 0
        self._outdated = False
        self._catalog: tuple[float, CatalogUpdate] | None = None

    def picture(self) -> ClusterPicture:
        """A recent picture. Blocks, and raises ClientError."""
        with self._lock:
            old, now = self._picture, time.monotonic()
            if old is not None and now - self._taken_at < old.refresh_s and not self._outdated:
                return old
            self._outdated = False
            new = self._survey(old)
            if old is not None and now - self._taken_at < old.refresh_s + UNWATCHED_S:
                events = [(time.time(), text) for text in events_between(old, new)]
                self.events = [*reversed(events), *self.events][:EVENTS_KEPT]
            self._picture, self._taken_at = new, now
            return new

    def check_admin(self) -> None:
        """Ask a router for a page that only admins get, bypassing the cache. Blocks, and raises ClientError."""
        self._client.survey(QUICK_PATH)

    def inject(self, kind: str, node: str) -> None:
        """Kill, freeze or restart a node, as `trizone fault add` does. Blocks, and raises ClientError."""
        self._client.router.add_fault(kind, node=node, seconds=None if kind == "restart" else DEFAULT_SECONDS)
        self.invalidate()

    def invalidate(self) -> None:
        """Make the next picture a new one."""
        self._outdated, self._catalog = True, None

    def throttling(self, table: str) -> TableThrottling:
        """The table's recent limits. Blocks, and raises ClientError and ValueError."""
        known = self._catalog
        if known is None or time.monotonic() - known[0] > CATALOG_S or all(t.name != table for t in known[1].tables):
            self._catalog = known = time.monotonic(), CatalogUpdate.FromString(self._client.survey(QUICK_PATH).catalog)
        return TableThrottling.of(known[1], table)

    def faults(self) -> list[FaultStatus]:
        """The active faults. Blocks, and raises ClientError."""
        return self._client.router.faults("GET", timeout_s=FAULTS_TIMEOUT_S)

    def _survey(self, old: ClusterPicture | None) -> ClusterPicture:
        """A frozen node delays a full survey by seconds. The quick one counts if no other node misses it."""
        absent = _absent(old) if old else set()
        if old is None or absent or len(old.status.partitions) <= QUICK_PARTITIONS_MAX:
            quick = self._read(QUICK_PATH)
            # A node that is only slow would miss every quick survey, so some of them are repeated in full.
            self._quick_surveys += 1
            excused = absent if self._quick_surveys % QUICK_SURVEYS_MAX else set()
            if _absent(quick) <= excused | stopped_nodes(quick.faults).keys():
                return quick
        return self._read(PATH)

    def _read(self, path: str) -> ClusterPicture:
        return ClusterPicture(self._client.status(path), self._active_faults())

    def _active_faults(self) -> list[FaultStatus] | None:
        try:
            return self.faults()
        except ClientError:
            return None


def _absent(picture: ClusterPicture) -> set[str]:
    return {name for name, node in picture.nodes.items() if node.state != "up"}
