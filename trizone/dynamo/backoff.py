"""Exponential backoff, for every loop that retries."""

from random import Random


class Backoff:
    """A series of delays that starts at `first_s` and doubles up to `max_s`.

    With `jitter`, each delay is shortened by up to 40 %, so that clients that failed together do not retry together.
    """

    __slots__ = ("_first_s", "_jitter", "_max_s", "retries")

    def __init__(self, first_s: float, max_s: float, jitter: Random | None = None) -> None:
        self._first_s, self._max_s, self._jitter = first_s, max_s, jitter
        self.retries = 0
        """How many delays were taken since the last reset."""

    def next(self) -> float:
        """Return the seconds to wait before the next attempt."""
        self.retries += 1
        return self.delay(self.retries - 1)

    def delay(self, retries: int) -> float:
        """Return the delay that follows this many earlier ones, for a caller that counts them itself."""
        delay_s = min(self._first_s * (1 << min(retries, 64)), self._max_s)
        return delay_s * self._jitter.uniform(0.6, 1) if self._jitter else delay_s

    def reset(self) -> None:
        """Start again at the first delay, as after a success."""
        self.retries = 0
