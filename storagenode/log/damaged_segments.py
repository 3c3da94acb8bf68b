"""Records damage in the log, so that snapshots cover it and it is trimmed without waiting for followers."""

from __future__ import annotations

import logging

from trizone.storagenode.core.log_errors import LogCorrupt

_log = logging.getLogger(__name__)


class DamagedSegments:
    """`newest` is 0 while none is known."""

    def __init__(self) -> None:
        self.newest = 0
        self.count = 0

    def add(self, error: LogCorrupt) -> None:
        """A read has found damage."""
        if error.segment > self.newest:
            self.newest = error.segment
            self.count += 1
            _log.error(
                "log segment %016x is damaged at byte %d (%s): it goes as soon as snapshots stand for it",
                error.segment,
                error.offset,
                error.reason,
            )
