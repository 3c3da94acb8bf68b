"""Judges a link that may pass heartbeats and still be useless. Pure: `link_probes.py` measures.

A link is *narrow* if large messages crawl or never arrive, as with a wrong MTU. It is *lossy* if its connections keep
breaking although the other process runs. Its *transfer time* is what `PROBE_BYTES` take there and back, without the
delay that every message has.
"""

from collections import deque
from enum import StrEnum
from typing import Final

from trizone.replication.lease import NEVER

PROBE_BYTES: Final = 64 << 10
FAILED_S: Final = 2.0
"""The transfer time of a probe that has failed, and of a lossy link."""
NARROW_S: Final = 1.0
"""A link with this transfer time is narrow: about 1 Mbit/s, or half of that in one direction."""
SLOW_S: Final = 0.25
"""From this transfer time on, a link is compared with those of other nodes, and probed more often."""
SAMPLES: Final = 3
SAMPLE_AGE_MAX_S: Final = 15.0
LOSSES_MIN, LOSS_WINDOW_S = 3, 20.0
"""So many failures within this time make a link lossy. It stays so until there has been none for as long."""
FAILURES_OF_SILENCE: Final = 4
"""So many failures in a row mean that the process is down or cut off, which says nothing about the link's quality."""


class LinkFault(StrEnum):
    """What is wrong with a link. The values appear in reports and in the status."""

    SILENT = "silent"
    NARROW = "narrow"
    LOSSY = "lossy"


class LinkQuality:
    """The recent evidence about one link."""

    def __init__(self) -> None:
        self._samples: deque[float] = deque(maxlen=SAMPLES)
        self._sampled_at = NEVER
        self._failures = 1  # in a row; a link that has never worked loses nothing
        self._losses: deque[float] = deque(maxlen=LOSSES_MIN)  # when it failed after it had worked
        self._lossy_until = NEVER
        self._traffic_s, self._traffic_until = 0.0, NEVER

    def worked(self) -> None:
        """Note that a connection has opened, or that a small message was answered."""
        self._failures = 0

    def failed(self, now: float) -> None:
        """Note that a connection has broken or not opened, or that a small message got no answer."""
        self._failures += 1
        if self._failures == 1:
            self._losses.append(now)
            if now < self._lossy_until or (len(self._losses) == LOSSES_MIN and now - self._losses[0] < LOSS_WINDOW_S):
                self._lossy_until = now + LOSS_WINDOW_S
        elif self._failures >= FAILURES_OF_SILENCE:
            self._samples.clear()
            self._losses.clear()
            self._lossy_until = NEVER

    def probed(self, transfer_s: float, now: float) -> None:
        """Add the transfer time of a probe."""
        if now - self._sampled_at > SAMPLE_AGE_MAX_S:
            self._samples.clear()
        self._samples.append(min(max(transfer_s, 0.0), FAILED_S))
        self._sampled_at = now

    def carried(self, size: int, seconds: float, now: float) -> None:
        """Note that a large message was acknowledged. If it kept the link busy, its rate excuses slow probes."""
        if seconds >= SLOW_S:
            self._traffic_s, self._traffic_until = seconds * 2 * PROBE_BYTES / size, now + 2 * seconds + FAILED_S

    def transfer_s(self, now: float) -> float | None:
        """Return the link's transfer time, or None if that is unknown."""
        return FAILED_S if now < self._lossy_until else self._measured_s(now)

    def is_slow(self, now: float) -> bool:
        """Return whether the link is lossy, or its transfer time reaches `SLOW_S`."""
        return (self.transfer_s(now) or 0.0) >= SLOW_S

    def is_doubtful(self, now: float) -> bool:
        """Return whether further probes would tell more: the link is slow, or its last probe was, or it has failed."""
        has_failed = bool(self._losses) and now - self._losses[-1] < LOSS_WINDOW_S
        return self.is_slow(now) or has_failed or (bool(self._samples) and self._samples[-1] >= SLOW_S)

    def fault(self, now: float) -> LinkFault | None:
        """Return what is wrong with the link, if anything. One bad probe is not enough."""
        if self._failures >= FAILURES_OF_SILENCE:
            return LinkFault.SILENT
        if len(self._samples) > 1 and (self._measured_s(now) or 0.0) >= NARROW_S:
            return LinkFault.NARROW
        return LinkFault.LOSSY if now < self._lossy_until else None

    def _measured_s(self, now: float) -> float | None:
        if not self._samples or now - self._sampled_at > SAMPLE_AGE_MAX_S:
            return None
        probed_s = sorted(self._samples)[(len(self._samples) - 1) // 2]  # `statistics.median_low` is slow to import
        return min(probed_s, self._traffic_s) if now < self._traffic_until else probed_s
