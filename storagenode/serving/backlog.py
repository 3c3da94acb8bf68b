"""The requests of one stream that cannot be finished at once: they take turns, a few milliseconds at a time.

Requests wait in queues by what they work on, and each queue in turn takes one step. A flood on one table therefore
delays a request to another by one step, and timers, heartbeats and new requests run between the turns. No step is taken
while the stream's replies pile up. A node never refuses a write for overload: it stops reading the stream instead.
"""

from __future__ import annotations

import asyncio
import logging
from bisect import insort
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from operator import attrgetter
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.serving.load import ServingLoad
from trizone.storagenode.serving.read_pacing import ReadPace

OWN_BYTES: Final = 1 << 20
"""A stream that has less than this waiting is read on even by a full node."""
STEPS_PER_TURN: Final = 256
LONG_READS_AT_ONCE: Final = 8
"""Each holds a page of up to 1 MB of items. The others wait with their first slice, or with nothing."""
IDLE_SECONDS_MIN, IDLE_SECONDS_MAX = 0.001, 0.008
"""The pause doubles between these bounds while no queue can take a step."""

_log = logging.getLogger(__name__)


def _always() -> bool:
    return True


@dataclass(slots=True, eq=False)
class Waiting:
    """One request. `step` works on it and returns whether it has left the backlog; `give_up` answers it instead.

    It is given up at the boottime `until`. `size` is the memory that it holds, in bytes. A queue is ordered by
    `rank`, a read's request id: a scan that comes from its previous partition does not queue up again at the end.
    """

    id: int
    step: Callable[[], bool]
    give_up: Callable[[], None]
    until: float
    size: int
    may_be_cancelled: bool
    is_background: bool = False
    rank: str = ""
    may_run: Callable[[], bool] = _always
    has_left: bool = False


class Backlog:
    """`is_congested()`: the stream's reader is behind, so that no further replies should be made.

    `end_stream()` is called if a step raises, as it would end a stream whose request had not waited.
    """

    def __init__(
        self,
        clock: Clock,
        tasks: Tasks,
        load: ServingLoad,
        is_congested: Callable[[], bool],
        end_stream: Callable[[], None],
    ) -> None:
        self.queues: dict[Hashable, deque[Waiting]] = {}
        """In the order of their next turn. None is empty."""
        self._clock = clock
        self._tasks = tasks
        self._load = load
        self._is_congested = is_congested
        self._end_stream = end_stream
        self._bytes = 0
        self._long: dict[Hashable, None] = {}  # the queues of long reads; the first few run
        self._cancellable: dict[int, Waiting] = {}
        self._pace = ReadPace(clock.boottime())
        self._long_reads = 0
        self._running = False
        self._has_room = asyncio.Event()
        self._woken = asyncio.Event()

    def add(self, key: Hashable, waiting: Waiting, *, is_long: bool = False) -> None:
        """Queue a request behind the others with this key. A long read stays first until it has taken its last step."""
        queue = self.queues.setdefault(key, deque())
        if queue and waiting.rank < queue[-1].rank:
            insort(queue, waiting, lo=1, key=attrgetter("rank"))
        else:
            queue.append(waiting)
        self._load.add(waiting.size)
        self._bytes += waiting.size
        if is_long:
            self._long[key] = None
            self._long_reads += 1
        if waiting.may_be_cancelled:
            self._cancellable[waiting.id] = waiting
        if not self._running:
            self._running = True
            self._tasks.essential(self._run())
        elif len(queue) == 1:
            self.wake()

    def wake(self) -> None:
        """End a pause, because a request may run now."""
        self._woken.set()

    def cancel(self, ids: Iterable[int]) -> None:
        """Give up these requests, for which nobody waits any more."""
        for id_ in ids:
            if (waiting := self._cancellable.get(id_)) is not None:
                waiting.until = 0.0

    def close(self) -> None:
        """Forget all requests. Their router sends them again if it still wants them."""
        for key in list(self.queues):
            self._load.dropped += len(self.queues[key])
            while key in self.queues:
                self._remove_first(key)
        self._has_room.set()

    async def room(self) -> None:
        """Wait until the stream may be read on."""
        while self._bytes >= OWN_BYTES and self._load.is_full:
            self._has_room.clear()
            await self._has_room.wait()

    async def _run(self) -> None:
        pause, idle = 0.0, Backoff(IDLE_SECONDS_MIN, IDLE_SECONDS_MAX)
        self._load.share_turn(+1)
        try:
            while self.queues:
                await self._pause(pause)
                if has_advanced := self._turn():
                    idle.reset()
                pause = 0.0 if has_advanced else idle.next()
                self._has_room.set()
        except Exception:
            _log.exception("a request failed")
            self._end_stream()
        finally:
            self._running = False
            self._load.share_turn(-1)

    async def _pause(self, seconds: float) -> None:
        if not seconds:
            await asyncio.sleep(0)
            return
        self._woken.clear()
        timer = asyncio.get_running_loop().call_later(seconds, self.wake)
        await self._woken.wait()
        timer.cancel()

    def _turn(self) -> bool:
        """Go round the queues until the time is up or none can take a step. Returns whether any did."""
        end, steps = self._clock.boottime() + self._load.turn_seconds, 0
        while True:
            before = steps
            for key in list(self.queues):
                steps += self._step(key)
                if steps >= STEPS_PER_TURN or self._clock.boottime() >= end:
                    return steps > 0
            if steps == before:
                return steps > 0

    def _step(self, key: Hashable) -> bool:
        load, now = self._load, self._clock.boottime()
        queue = self.queues[key] = self.queues.pop(key)
        first = queue[0]
        if now >= first.until:
            load.dropped += 1
            self._remove_first(key)
            first.give_up()
            return True
        if self._is_congested() or not first.may_run() or (first.is_background and not load.background_may_run(now)):
            return False
        if key in self._long and not self._may_slice(key, now):
            return False
        if first.step():
            self._remove_first(key)
        load.worked(now, self._clock.boottime(), is_background=first.is_background)
        return True

    def _may_slice(self, key: Hashable, now: float) -> bool:
        if len(self._long) > LONG_READS_AT_ONCE and key not in list(self._long)[:LONG_READS_AT_ONCE]:
            return False
        return self._pace.allows(now, self._long_reads, is_busy=self._load.has_many_requests())

    def _remove_first(self, key: Hashable) -> None:
        queue = self.queues[key]
        waiting = queue.popleft()
        waiting.has_left = True
        waiting.step = waiting.may_run = _always  # they may refer to `waiting`, and the cycle would hold the reply
        self._load.remove(waiting.size)
        self._bytes -= waiting.size
        if self._cancellable.get(waiting.id) is waiting:
            del self._cancellable[waiting.id]
        if key in self._long:
            self._long_reads -= 1
            del self._long[key]
            if queue:
                self._long[key] = None  # behind the tables that have had no turn
        if not queue:
            del self.queues[key]
