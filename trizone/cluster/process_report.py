"""What a process tells an operator about itself: its version, its settings without secrets, and its metrics.

A router answers on an admin route, and the other services answer a call whose message is the cluster's id. A router
also passes that call on, for an operator who has only the endpoint.
"""

import os
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

import msgspec

from trizone.cluster.features import SUPPORTED_LEVEL
from trizone.cluster.security.access import AUTO_ADMIN, REPLICATOR, STORAGE_NODE
from trizone.cluster.settings import Settings

VERSION: Final = "0.8.0.dev0"
"""The version of the running code. During a rolling upgrade, the package's metadata already names the next version."""
METHODS: Final[Mapping[str, str]] = {
    STORAGE_NODE: "Node/Describe",
    AUTO_ADMIN: "Admin/Describe",
    REPLICATOR: "Replicator/Describe",
}
PATH: Final = "/trizone/process"
"""Where a router serves its own report."""
RELAY_PATH: Final = PATH + "?address="
"""Followed by a quoted address, where a router serves the report of the process that listens there."""
METRICS_BYTES_MAX: Final = 16 << 20
"""Half of the largest message between processes."""


class ProcessReport(msgspec.Struct, frozen=True):
    """One process's report. `metrics` are in Prometheus's text format, and empty where services share a process."""

    version: str
    supported_feature_level: int
    pid: int
    settings: dict[str, Any]
    metrics: str
    are_metrics_cut: bool = False


class ProcessReporter:
    """Reports on this process. It does nothing until it is asked."""

    def __init__(self, settings: Settings, metrics: Callable[[], Awaitable[bytes]] | None = None) -> None:
        self._settings = settings
        self._metrics = metrics

    async def report(self) -> bytes:
        """Return the `ProcessReport` as JSON."""
        from trizone.cluster.shown_settings import shown_settings

        whole = await self._metrics() if self._metrics else b""
        metrics = cut_metrics(whole)
        settings = shown_settings(msgspec.structs.asdict(self._settings))
        is_cut = len(whole) > METRICS_BYTES_MAX
        return msgspec.json.encode(ProcessReport(VERSION, SUPPORTED_LEVEL, os.getpid(), settings, metrics, is_cut))

    async def answer(self, cluster_id: bytes) -> bytes:
        """Serve one of `METHODS`. A caller from another cluster gets an empty answer."""
        return await self.report() if cluster_id == self._settings.cluster_id.encode() else b""


def cut_metrics(metrics: bytes) -> str:
    """Return the whole lines within `METRICS_BYTES_MAX`."""
    return metrics[: metrics.rfind(b"\n", 0, METRICS_BYTES_MAX) + 1].decode(errors="replace")
