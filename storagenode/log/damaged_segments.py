"""Records damage in the log, so that checkpoints cover it and it is trimmed without waiting for followers.

The log is a series of numbered files, the *segments*, and is trimmed from its oldest end. So only the newest damaged
segment matters. `trimming/releasing.py` and `trimming/trimmer.py` act on it.
"""

import logging

from trizone.storagenode.core.log_errors import LogCorrupt

_log = logging.getLogger(__name__)


class DamagedSegments:
    """The number of the `newest` damaged segment, 0 while none is known, and the `count` of those recorded."""

    def __init__(self) -> None:
        self.newest = 0
        self.count = 0

    def add(self, error: LogCorrupt) -> None:
        """Record and log the damage that a read has found, unless this segment or a newer one is already known."""
        if error.segment > self.newest:
            self.newest = error.segment
            self.count += 1
            _log.error(
                "log segment %016x is damaged at byte %d (%s): it goes as soon as checkpoints cover it",
                error.segment,
                error.offset,
                error.reason,
            )
