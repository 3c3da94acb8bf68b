"""The other seams of a simulated machine: clocks, threads, randomness, power."""

import asyncio
import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from random import Random

from tests.support.simulated.loop_guard import off_the_loop
from trizone.cluster.runtime.clock import SoleClock

START_OF_TIME = 1_800_000_000.0
"""The calendar's time when a simulation starts."""


def true_time() -> float:
    """Return what a right calendar shows."""
    return START_OF_TIME + asyncio.get_running_loop().time()


class CutShort(BaseException):
    """The process ends in the middle of an operation on its disk. No error: nobody may handle it."""


class SimulatedClock(SoleClock):
    """Clocks of one machine: the calendar is off by `skew` seconds, the oscillator runs at `1 + drift`.

    Processes whose clocks have the same `machine_id` count as sharing a machine. By default none do.
    """

    def __init__(self, *, skew: float = 0.0, drift: float = 0.0, boot_offset: float = 0.0) -> None:
        self.skew = skew
        self.machine_id = ""
        self._drift = drift
        self._boot_offset = boot_offset
        self.paused_s = 0.0
        """How long all pauses that have ended took."""
        self._paused_at: float | None = None

    def boottime(self) -> float:
        """Virtual seconds since the machine started, as its own oscillator counts them."""
        return self._elapsed() + self._boot_offset

    def machine(self, address: str) -> str:  # noqa: ARG002
        """The `machine_id`."""
        return self.machine_id

    def wall(self) -> float:
        """The calendar as this machine believes it."""
        return START_OF_TIME + self.skew + self._elapsed()

    def suspend(self, seconds: float) -> None:
        """Move both clocks forward, as a machine does that believes it has slept for so long."""
        self.skew += seconds
        self._boot_offset += seconds

    def pause(self) -> None:
        """Stop both clocks, as a hypervisor does."""
        self._paused_at = asyncio.get_running_loop().time()

    def wake(self) -> None:
        """Let both clocks go on from where `pause` has stopped them."""
        assert self._paused_at is not None
        self.paused_s += asyncio.get_running_loop().time() - self._paused_at
        self._paused_at = None

    def _elapsed(self) -> float:
        now = asyncio.get_running_loop().time() if self._paused_at is None else self._paused_at
        return (now - self.paused_s) * (1 + self._drift)


class Slowness:
    """How much longer a machine's disk takes for each piece of work. It outlasts the lives of the process."""

    def __init__(self) -> None:
        self._delays_s: list[float] = []
        self._shrunk = asyncio.Event()

    @contextmanager
    def of(self, seconds: float) -> Iterator[None]:
        """Delay all work within the block; infinity lets it hang. Of several delays, the longest applies."""
        self._delays_s.append(seconds)
        try:
            yield
        finally:
            self._delays_s.remove(seconds)
            self._shrunk.set()
            self._shrunk = asyncio.Event()

    async def wait(self) -> None:
        """Wait for the delay, or until it is lifted."""
        now = asyncio.get_running_loop().time
        began = now()
        while self._delays_s and (end := began + max(self._delays_s)) > now():
            with suppress(TimeoutError):
                async with asyncio.timeout_at(None if math.isinf(end) else end):
                    await self._shrunk.wait()


class SimulatedExecutor:
    """Runs blocking work on the one thread there is, after a virtual while.

    `fastest` and `slowest`: the bounds of what it takes, in seconds. If the work is cut short, its caller waits
    until the process is killed.
    """

    def __init__(self, random: Random, *, slowest: float = 0.002, slowness: Slowness | None = None) -> None:
        self._random = random
        self._slowness = slowness or Slowness()
        self.fastest, self.slowest = 0.0001, slowest
        self._moves = asyncio.Event()
        self._moves.set()

    async def run[T](self, function: Callable[[], T]) -> T:
        """The function's result after a virtual delay."""
        await asyncio.sleep(self._random.uniform(self.fastest, self.slowest))
        await self._slowness.wait()
        await self._moves.wait()
        try:
            with off_the_loop():
                return function()
        except CutShort:
            await asyncio.Event().wait()
            raise

    def stall(self) -> None:
        """Nothing ends any more, until `resume`."""
        self._moves.clear()

    def resume(self) -> None:
        """What was asked for meanwhile is done now."""
        self._moves.set()

    def close(self) -> None:
        """Nothing runs on."""


class SeededRandom:
    """The same numbers for the same seed, for tests and the simulator."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)

    def below(self, bound: int) -> int:
        """A whole number from 0 to `bound` - 1."""
        return self._random.randrange(bound)

    def bytes(self, count: int) -> bytes:
        """`count` random bytes."""
        return self._random.randbytes(count)
