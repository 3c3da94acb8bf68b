"""Counts a scenario's requests, errors and latencies over time, in memory that does not grow with the run.

A *request* is one attempt. A *call* is a first attempt together with its retries.
"""

import math
import threading
from collections import Counter
from dataclasses import dataclass, field

INTERVALS_MAX = 160
_CLASS_RATIO = 1.05
"""Latencies are rounded up to a power of this."""


@dataclass
class TrafficInterval:
    """The requests that ended in an interval, and the latencies of the calls that began in it."""

    requests: int = 0
    errors: int = 0
    retries: int = 0
    longest_s: float = 0.0
    latencies: Counter[int] = field(default_factory=Counter)
    """A histogram: the number of calls by the exponent of their rounded latency."""

    def __add__(self, other: TrafficInterval) -> TrafficInterval:
        return TrafficInterval(
            self.requests + other.requests,
            self.errors + other.errors,
            self.retries + other.retries,
            max(self.longest_s, other.longest_s),
            self.latencies + other.latencies,
        )

    def latency_ms(self, part: float) -> float | None:
        """Return the latency at the quantile `part` (0 to 1), or None without calls."""
        left = part * self.latencies.total()
        for power, calls in sorted(self.latencies.items()):
            left -= calls
            if left <= 0:
                return round(1000 * min(_CLASS_RATIO**power, self.longest_s), 3)
        return None


class TrafficSeries:
    """Intervals of `step_s`, which doubles whenever there would be too many. Times count from the run's start."""

    def __init__(self) -> None:
        self.step_s = 0.25
        self.intervals: list[TrafficInterval] = []
        self.errors: Counter[str] = Counter()
        self.requests = self.retries = self.intended_conflicts = 0
        self._lock = threading.Lock()

    def count_request(self, at: float, error: str, *, is_retry: bool) -> None:
        """Count one attempt. `error` is empty after a success."""
        with self._lock:
            interval = self._interval(at)
            self.requests += 1
            self.retries += is_retry
            interval.requests += 1
            interval.retries += is_retry
            if error:
                interval.errors += 1
                self.errors[error] += 1

    def count_intended_conflict(self) -> None:
        """Count a cancelled transaction that is no error of the run, although the cluster's charts show it as one."""
        with self._lock:
            self.intended_conflicts += 1

    def summed(self) -> TrafficInterval:
        """Return the whole run so far as one interval."""
        with self._lock:
            return sum(self.intervals, TrafficInterval())

    def count_call(self, at: float, seconds: float) -> None:
        """Count the duration of a call with all its attempts."""
        with self._lock:
            interval = self._interval(at)
            interval.longest_s = max(interval.longest_s, seconds)
            interval.latencies[math.ceil(math.log(max(seconds, 1e-6), _CLASS_RATIO))] += 1

    def totals(self) -> str:
        """Return the counts so far, as a sentence."""
        with self._lock:
            conflicts = f" Intended conflicts: {self.intended_conflicts}." if self.intended_conflicts else ""
            return f"Requests: {self.requests}, errors: {self.errors.total()}, retries: {self.retries}.{conflicts}"

    def _interval(self, at: float) -> TrafficInterval:
        """Return the interval for the time `at`, first merging neighbours in pairs if there would be too many."""
        while at >= INTERVALS_MAX * self.step_s:
            pairs = (self.intervals[start : start + 2] for start in range(0, len(self.intervals), 2))
            self.intervals = [sum(pair, TrafficInterval()) for pair in pairs]
            self.step_s *= 2
        number = int(max(at, 0) / self.step_s)
        self.intervals += [TrafficInterval() for _ in range(len(self.intervals), number + 1)]
        return self.intervals[number]
