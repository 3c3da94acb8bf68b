"""Assembles the parts that take, send and install snapshots, and trim the log."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from trizone.cluster.runtime.pace import LoadDetector, Pace
from trizone.cluster.settings import DEFAULT_SNAPSHOT_BYTES_PER_SECOND
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.snapshots.copier import SnapshotCopier
from trizone.storagenode.snapshots.installer import Installer
from trizone.storagenode.snapshots.keeper import SnapshotKeeper
from trizone.storagenode.snapshots.source import SnapshotSource
from trizone.storagenode.snapshots.trimmer import LogTrimmer


class Snapshots:
    """The snapshot parts of one node, which runs each function in `loops` as a task.

    They share one rate limit, `pace`. Copying slows down while the log is written, the request count `requests()`
    rises, or `is_busy()`. An idle node is limited only if the operator has chosen a rate (`limits_idle`).
    """

    def __init__(self, parts: NodeParts, is_busy: Callable[[], bool], requests: Callable[[], int]) -> None:
        self.trimmer = LogTrimmer(parts)
        rate = parts.settings.snapshot_bytes_per_second
        writing, serving = LoadDetector(parts.clock, lambda: parts.flusher.flushes), LoadDetector(parts.clock, requests)
        pace = Pace(
            rate,
            parts.clock,
            asyncio.sleep,
            self.trimmer.is_urgent,
            lambda: writing() or serving() or is_busy(),
            limits_idle=rate != DEFAULT_SNAPSHOT_BYTES_PER_SECOND,
        )
        self.copier = SnapshotCopier(parts, pace)
        self.keeper = SnapshotKeeper(parts, self.copier, self.trimmer)
        self.source = SnapshotSource(parts, self.copier, self.trimmer, self.keeper)
        self.installer = Installer(parts, self.copier)
        self.loops = (self.keeper.run, self.source.run)
