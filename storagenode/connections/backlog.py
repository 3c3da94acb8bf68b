"""Schedules the requests of a router's stream that cannot finish at once, such as scans, or writes to a busy log.

Requests wait in queues by what they work on, and each queue in turn takes one *step*, a small piece of work. After a
few milliseconds the *turn* ends, and timers, heartbeats and new requests run. So a flood on one table delays a request
to another by only one step. No step is taken while the stream's replies pile up. A node never refuses a write for
overload: it stops reading the stream instead.

A *long read* is a Query, Scan, search or stream read that needs many steps, each of which reads one slice of rows.
"""

import asyncio
import logging
from bisect import insort
from collections import deque
from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from itertools import islice
from operator import attrgetter
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.dynamo.backoff import Backoff
from trizone.storagenode.connections.load import ServingLoad
from trizone.storagenode.connections.read_pacing import ReadPace
from trizone.storagenode.core.load_level import NodeJob
from trizone.storagenode.storage.paging.fetcher import PageFetch

STREAM_ALLOWANCE_BYTES: Final = 1 << 20
"""Even when the node's backlogs are full, it keeps reading a stream that has less than this queued."""
STEPS_PER_TURN: Final = 256
LONG_READS_AT_ONCE: Final = 8
"""How many long reads advance at once, since each builds a page of up to 1 MB. Others hold at most one slice."""
COLD_READS_AT_ONCE: Final = 16
"""So many more may have begun while they wait for pages, so that cold tables do not hold up a warm one."""
IDLE_PAUSE_MIN_S, IDLE_PAUSE_MAX_S = 0.001, 0.008
"""The pause doubles between these bounds while no queue can take a step."""

_log = logging.getLogger("trizone.storagenode.serving.backlog")  # its released name in JSON logs


def _always() -> bool:
    return True


@dataclass(slots=True, eq=False)
class QueuedRequest:
    """A request in the backlog."""

    id: int
    step: Callable[[], bool]
    """Does the next piece of work, and returns whether the request is finished with the backlog."""
    expire: Callable[[], None]
    """Refuses the request. It is called instead of `step` after the deadline."""
    deadline: float
    """A boottime."""
    size: int
    """The memory that it holds, in bytes."""
    may_be_cancelled: bool
    is_background: bool = False
    """No client waits for it, so beside clients it gets only a small share of the time."""
    rank: str = ""
    """Orders a queue. For a read it is the client's request id, which rises with time, so a scan that arrives from its
    previous partition keeps its place."""
    may_run: Callable[[], bool] = _always
    fetch: PageFetch | None = None
    """The fetching of the pages that its next step needs."""
    is_removed: bool = False

    @property
    def awaits_pages(self) -> bool:
        """Whether its next step would have to wait for the disk."""
        return self.fetch is not None and not self.fetch.is_done


class Backlog:
    """The queued requests of one stream, and the task that runs them while there are any.

    `is_congested()` says that the router is slow to read replies, so that no more should be made. `end_stream()` is
    called if a step raises, because an error in a request that was not queued also ends its stream.
    """

    def __init__(
        self,
        clock: Clock,
        tasks: Tasks,
        load: ServingLoad,
        is_congested: Callable[[], bool],
        end_stream: Callable[[], None],
    ) -> None:
        self.queues: dict[Hashable, deque[QueuedRequest]] = {}
        """In the order of their next step. An empty queue is removed."""
        self._clock = clock
        self._tasks = tasks
        self._load = load
        self._is_congested = is_congested
        self._end_stream = end_stream
        self._bytes = 0
        self._long_read_queues: dict[Hashable, None] = {}  # an ordered set, of which the first few may run
        self._cancellable: dict[int, QueuedRequest] = {}
        self._pace = ReadPace(clock.boottime())
        self._long_reads = 0
        self._running = False
        self._has_room = asyncio.Event()
        self._woken = asyncio.Event()

    def add(self, key: Hashable, request: QueuedRequest, *, is_long: bool = False) -> None:
        """Queue a request behind the others with this key. A long read stays first until it has taken its last step."""
        queue = self.queues.setdefault(key, deque())
        if queue and request.rank < queue[-1].rank:
            insort(queue, request, lo=1, key=attrgetter("rank"))  # never ahead of the one that has begun
        else:
            queue.append(request)
        self._load.add(request.size)
        self._bytes += request.size
        if is_long:
            self._long_read_queues[key] = None
            self._long_reads += 1
        if request.may_be_cancelled:
            self._cancellable[request.id] = request
        if not self._running:
            self._running = True
            self._tasks.essential(self._run())
        elif len(queue) == 1:
            self.wake()

    def wake(self) -> None:
        """End a pause, because a request may run now."""
        self._woken.set()

    def cancel(self, ids: Iterable[int]) -> None:
        """Let these requests expire at their next step, because their clients have gone."""
        for id_ in ids:
            if (request := self._cancellable.get(id_)) is not None:
                request.deadline = 0.0

    def close(self) -> None:
        """Forget all requests. Their router sends them again if it still wants them."""
        for key in list(self.queues):
            self._load.dropped += len(self.queues[key])
            while key in self.queues:
                self._remove_first(key)
        self._has_room.set()

    async def wait_for_room(self) -> None:
        """Wait until there is memory for more requests of this stream."""
        while self._bytes >= STREAM_ALLOWANCE_BYTES and self._load.is_full:
            self._has_room.clear()
            await self._has_room.wait()

    async def _run(self) -> None:
        """Take turns until all queues are empty, with growing pauses while none can advance."""
        pause = 0.0
        idle = Backoff(IDLE_PAUSE_MIN_S, IDLE_PAUSE_MAX_S)
        self._load.count_backlogs(+1)
        try:
            while self.queues:
                await self._pause(pause)
                if self._take_turn():
                    idle.reset()
                    pause = 0.0
                else:
                    pause = idle.next()
                self._has_room.set()
        except Exception:
            _log.exception("a request failed")
            self._end_stream()
        finally:
            self._running = False
            self._load.count_backlogs(-1)

    async def _pause(self, seconds: float) -> None:
        """Yield to the event loop for this long, or until `wake`."""
        if not seconds:
            await asyncio.sleep(0)
            return
        self._woken.clear()
        timer = asyncio.get_running_loop().call_later(seconds, self.wake)
        await self._woken.wait()
        timer.cancel()

    def _take_turn(self) -> bool:
        """Go round the queues until the turn's time is up or none can take a step. Returns whether any took one."""
        end = self._clock.boottime() + self._load.turn_seconds
        steps = 0
        while True:
            before = steps
            for key in list(self.queues):
                steps += self._step(key)
                if steps >= STEPS_PER_TURN or self._clock.boottime() >= end:
                    return steps > 0
            if steps == before:
                return steps > 0

    def _step(self, key: Hashable) -> bool:
        """Move the queue to the end of the round, and advance its first request. Returns False if that must wait."""
        load = self._load
        now = self._clock.boottime()
        queue = self.queues[key] = self.queues.pop(key)
        first = queue[0]
        if now >= first.deadline:
            load.dropped += 1
            self._remove_first(key)
            first.expire()
            return True
        if first.fetch is not None and first.awaits_pages:
            return False
        if self._is_congested() or not first.may_run() or (first.is_background and load.background.rest_s(now)):
            return False
        if key in self._long_read_queues and not self._long_read_may_step(key, now):
            return False
        if first.step():
            self._remove_first(key)
        load.record_work(now, self._clock.boottime(), is_background=first.is_background)
        return True

    def _long_read_may_step(self, key: Hashable, now: float) -> bool:
        """Return whether this queue is among the first `LONG_READS_AT_ONCE`, and the pace allows another slice."""
        if len(self._long_read_queues) > LONG_READS_AT_ONCE:
            begun = islice(self._long_read_queues, LONG_READS_AT_ONCE + COLD_READS_AT_ONCE)
            if key not in islice((each for each in begun if not self.queues[each][0].awaits_pages), LONG_READS_AT_ONCE):
                return False
        return self._pace.allows(now, self._long_reads, is_busy=self._load.level.slows(NodeJob.LONG_READS))

    def _remove_first(self, key: Hashable) -> None:
        queue = self.queues[key]
        request = queue.popleft()
        request.is_removed = True
        if request.fetch is not None:
            request.fetch.cancel()
        request.step = request.may_run = _always  # they may refer to `request`, and the cycle would hold the reply
        self._load.remove(request.size)
        self._bytes -= request.size
        if self._cancellable.get(request.id) is request:
            del self._cancellable[request.id]
        if key in self._long_read_queues:
            self._long_reads -= 1
            del self._long_read_queues[key]
            if queue:
                self._long_read_queues[key] = None  # behind the tables that have had no turn
        if not queue:
            del self.queues[key]
