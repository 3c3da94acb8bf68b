"""Surveys the cluster on demand. All pages of a session share one survey, and without pages there is none.

In a *survey*, a router asks every node for its state. A *quick* one waits only briefly for them. The result and the
active injected faults make a `ClusterPicture`, which is cached between the pages' polls.
"""

import contextlib
import threading
import time
from typing import Final

import msgspec

from trizone.cluster.clients.survey import DISK_PATH, PATH, QUICK_PATH
from trizone.cluster.disk_use import NodeDiskUse
from trizone.cluster.faults.model import CHECK_PATH, DEFAULT_SECONDS, STEPS_PATH, Fault, FaultStatus
from trizone.cluster.monitoring import traffic
from trizone.cluster.monitoring.traffic import TrafficPage
from trizone.cluster.wire.common_pb2 import CatalogUpdate
from trizone.console.model.capacity_view import TableThrottling
from trizone.console.model.cluster_view import ClusterPicture, stopped_nodes
from trizone.console.model.traffic_view import TrafficCharts, traffic_charts
from trizone.errors import ClientError, RefusedError
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.disk_status import disk_use_of
from trizone.toolkit.client.kept_records import audit_records

QUICK_SURVEYS_MAX: Final = 20
QUICK_PARTITIONS_MAX: Final = 300
"""With more, healthy nodes may miss the quick survey and would have to report twice."""
FAULTS_TIMEOUT_S: Final = 1.0
"""The first auto-admin lists the faults, and the page must work while it is down."""
REST_PER_CPU_TIME: Final = 5
"""After a survey, pause for this multiple of its CPU time.

With a thousand tables, surveys without pauses would leave little of the process to other pages.
"""
CATALOG_S: Final = 3.0
DISKS_S: Final = 5.0
TRAFFIC_POLLS_PER_ROUTER: Final = 6
TRAFFIC_POLLS_MAX: Final = 32


class ClusterMonitor:
    """Reads the state of a cluster through one endpoint."""

    def __init__(self, client: ClusterClient) -> None:
        self._traffic: dict[str, tuple[float, TrafficPage]] = {}  # by router, with the time of the poll
        self._client = client
        self._lock = threading.Lock()
        self._picture: ClusterPicture | None = None
        self._due_at = 0.0
        self._killable: dict[str, bool] = {}  # by node
        self._quick_surveys = 0
        self._outdated = False
        self._disk_lock = threading.Lock()
        self._disks: tuple[NodeDiskUse, ...] = ()
        self._disks_due_at = 0.0
        # The cached catalog, preceded by the time at which it was read.
        self._catalog: tuple[float, CatalogUpdate] | None = None

    def picture(self) -> ClusterPicture:
        """A recent picture. Blocks, and raises ClientError."""
        with self._lock:
            old, now = self._picture, time.monotonic()
            if old is not None and now < self._due_at and not self._outdated:
                return old
            self._outdated, cpu_s = False, time.thread_time()
            new = self._survey(old)
            rested_at = time.monotonic() + REST_PER_CPU_TIME * (time.thread_time() - cpu_s)
            self._picture, self._due_at = new, max(now + new.refresh_s, rested_at)
            return new

    def traffic(self) -> TrafficCharts:
        """Return the charts of latency and errors. Blocks. Routers share the endpoint, so it polls repeatedly."""
        # `own_addresses` has one address for each router.
        routers = max(1, len(self._picture.status.own_addresses) if self._picture else 0)
        now, reached = time.monotonic(), {}
        with contextlib.suppress(ClientError):  # `picture` reports an outage
            for _ in range(min(TRAFFIC_POLLS_PER_ROUTER * routers, TRAFFIC_POLLS_MAX)):
                page = self._client.router.ask(TrafficPage, "GET", traffic.PATH)
                reached[page.router] = now, page
                if len(reached) == routers:
                    break
        oldest = now - traffic.STEP_S * traffic.STEPS_KEPT
        self._traffic = {name: each for name, each in (self._traffic | reached).items() if each[0] > oldest}
        return traffic_charts(((now - at, page) for at, page in self._traffic.values()), routers)

    def audit_events(self) -> list[tuple[float, str]]:
        """Return the time and text of the routers' audit records, and a note for each silent router. Blocks."""
        try:
            collected = audit_records(self._client.routers)
        except ClientError:  # `picture` reports an outage or a refusal
            return []
        notes = [(time.time(), f"Changes may be missing here. {each}") for each in collected.problems]
        return [(each.time, str(each)) for records in collected.by_router.values() for each in records] + notes

    def disk_use(self) -> tuple[NodeDiskUse, ...]:
        """Return where each node's bytes are. Blocks, and raises ClientError."""
        with self._disk_lock:
            if time.monotonic() >= self._disks_due_at:
                self._disks = disk_use_of(self._client.survey(DISK_PATH))
                self._disks_due_at = time.monotonic() + DISKS_S
            return self._disks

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
        """Take a new picture, by a quick survey if possible, since a frozen node delays a full one by seconds.

        The quick result is accepted if every node that misses it was already absent in `old`, or is stopped by a fault.
        """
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
        status, faults = self._client.status(path), self._active_faults()
        nodes = [each.name for each in status.processes if each.role == "storagenode"]
        if faults is not None:
            with contextlib.suppress(ClientError):  # the next picture asks again
                for node in set(nodes) - self._killable.keys():
                    self._killable[node] = self._accepts("kill", node)
        unkillable = frozenset(node for node in nodes if not self._killable.get(node, True))
        return ClusterPicture(status, faults, self._steps(), unkillable)

    def _accepts(self, kind: str, node: str) -> bool:
        """Ask whether a fault could be set, without setting it. Raises ClientError."""
        body = msgspec.json.encode(Fault(kind, node=node))
        try:
            self._client.router.ask(list, "PUT", CHECK_PATH, body, FAULTS_TIMEOUT_S)
        except RefusedError:
            return False
        return True

    def _steps(self) -> list[str]:
        try:
            return self._client.router.ask(list[str], "GET", STEPS_PATH, timeout_s=FAULTS_TIMEOUT_S)
        except ClientError:  # a router that allows no faults
            return []

    def _active_faults(self) -> list[FaultStatus] | None:
        try:
            return self.faults()
        except ClientError:
            return None


def _absent(picture: ClusterPicture) -> set[str]:
    return {name for name, node in picture.nodes.items() if node.state != "up"}
