"""Runs one pass of a backfill: a thread scans each segment, and hands its writes to a shared pool of writers.

A scanner records its items in their order, each when it is finished, so a checkpoint never passes an unfinished one.
Memory holds one page for each scanner and two groups of changes for each writer.
"""

import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from itertools import islice
from queue import SimpleQueue
from typing import Any, Final, NamedTuple

from trizone.data_tools.backfill.checkpoint import BackfillCheckpoint, ItemOutcome
from trizone.dynamo.keys import key_of
from trizone.dynamo.table import Table
from trizone.dynamo.values import Item
from trizone.toolkit.client.endpoint_client import PAGE_ITEMS_MAX

TICK_INTERVAL_S: Final = 1.0
STOP_TIMEOUT_S: Final = 3.0
"""How long a pass that is stopped waits for the requests under way."""
type Visit[Work] = Callable[[Item], ItemOutcome | Work]
"""Finishes an item, or returns the rest of the work for a writer."""
type _Outcomes = list[ItemOutcome] | Future[list[ItemOutcome]]
type Pages = Callable[[int, int, Item | None, int], Iterator[dict[str, Any]]]
"""Yields Scan responses, given the segment, the number of segments, the key to start after, and the page size."""


class Writers[Work](NamedTuple):
    """So many threads. Each gives `write` the work of up to `group_size()` consecutive items, and gets the outcomes."""

    threads: int
    write: Callable[[list[Work]], list[ItemOutcome]]
    group_size: Callable[[], int] = lambda: 1


NO_WRITERS: Final = Writers[Any](0, lambda _: [])


class BackfillStoppedError(Exception):
    """Ends a thread's work after another thread has stopped the backfill."""


class BackfillStop(threading.Event):
    """Set when all threads must end."""

    def sleep(self, seconds: float) -> None:
        """Wait, and raise BackfillStoppedError as soon as the backfill is stopped."""
        is_stopped = self.wait(seconds) if seconds else self.is_set()
        if is_stopped:
            raise BackfillStoppedError


class TablePass:
    """A parallel scan that resumes from a checkpoint.

    Each item's outcome is passed to `record`, which may raise, and then advances the checkpoint, both under `lock`.
    Setting `has_enough` ends the pass early. Unlike a stop, it leaves the client usable for another pass.
    """

    def __init__(
        self,
        pages: Pages,
        schema: Table,
        checkpoint: BackfillCheckpoint,
        stop: BackfillStop,
        record: Callable[[Item, ItemOutcome], None],
    ) -> None:
        self._pages = pages
        self._schema = schema
        self._checkpoint = checkpoint
        self._stop = stop
        self._record = record
        self.lock = threading.Lock()
        self.has_enough = False
        self._errors: list[BaseException] = []

    def run[Work](
        self, visit: Visit[Work], writers: Writers[Work], tick: Callable[[], None], page_items_max: int = PAGE_ITEMS_MAX
    ) -> None:
        """Visit the remaining items unless stopped, and `tick` each second. Raises the first error of any thread."""
        writes: SimpleQueue[tuple[list[ItemOutcome | Work], Future[list[ItemOutcome]]] | None] = SimpleQueue()
        room = threading.Semaphore(2 * writers.threads)

        def submit(items: list[Item]) -> _Outcomes:
            visited = list(map(visit, items))
            finished = [each for each in visited if isinstance(each, ItemOutcome)]
            if len(finished) == len(visited):
                return finished
            room.acquire()
            future: Future[list[ItemOutcome]] = Future()
            writes.put((visited, future))
            return future

        def write() -> None:
            for visited, future in iter(writes.get, None):
                try:
                    written = iter(writers.write([each for each in visited if not isinstance(each, ItemOutcome)]))
                    future.set_result([each if isinstance(each, ItemOutcome) else next(written) for each in visited])
                except BaseException as error:
                    self._fail(error)
                    future.set_exception(error)
                room.release()

        def scan(segment: int) -> None:
            try:
                self._scan(segment, submit, writers.group_size, page_items_max)
            except BaseException as error:
                self._fail(error)

        # They are daemons, so that neither the user's function nor a silent server can keep the command from ending.
        scanners = [
            threading.Thread(target=scan, args=(at,), daemon=True) for at in range(len(self._checkpoint.segments))
        ]
        try:
            writer_threads = [threading.Thread(target=write, daemon=True) for _ in range(writers.threads)]
            for thread in scanners + writer_threads:
                thread.start()
            while not self._stop.is_set() and not _joined(scanners, TICK_INTERVAL_S):
                tick()
        except BaseException:
            self._stop.set()
            raise
        finally:
            _joined(scanners, STOP_TIMEOUT_S)
            for _ in range(writers.threads):
                writes.put(None)
        if self._errors:
            raise self._errors[0]

    def _fail(self, error: BaseException) -> None:
        if not isinstance(error, BackfillStoppedError):
            self._errors.append(error)
        self._stop.set()

    def _scan(
        self, segment: int, submit: Callable[[list[Item]], _Outcomes], group_size: Callable[[], int], items_max: int
    ) -> None:
        """Submit the remaining items of one segment, and record their outcomes in scan order."""
        cursor = self._checkpoint.segments[segment]
        if cursor.done:
            return
        segments = len(self._checkpoint.segments)
        for page in self._pages(segment, segments, cursor.after, items_max):
            pending: deque[tuple[list[Item], _Outcomes]] = deque()
            has_ended_early = False
            items = iter(page["Items"])
            while group := list(islice(items, group_size())):
                if self._stop.is_set() or self.has_enough:
                    has_ended_early = True
                    break
                pending.append((group, submit(group)))
                while pending:
                    _, oldest = pending[0]
                    if isinstance(oldest, Future) and not oldest.done():
                        break
                    self._finish(segment, *pending.popleft())
            while pending:
                self._finish(segment, *pending.popleft())
            self._stop.sleep(0)  # raises if the backfill is stopped
            if has_ended_early:
                return
            with self.lock:
                cursor.after = page.get("LastEvaluatedKey") or None
                cursor.done = cursor.after is None
            if self.has_enough:
                return

    def _finish(self, segment: int, items: list[Item], result: _Outcomes) -> None:
        outcomes = result.result() if isinstance(result, Future) else result
        with self.lock:
            for item, outcome in zip(items, outcomes, strict=True):
                key = key_of(self._schema, item)
                self._record(key, outcome)
                self._checkpoint.advance(segment, key, outcome)


def _joined(threads: list[threading.Thread], seconds: float) -> bool:
    """Wait up to `seconds` for the threads, and return whether all have ended."""
    deadline = time.monotonic() + seconds
    for thread in threads:
        if thread.is_alive():
            thread.join(max(0.0, deadline - time.monotonic()))
    return not any(thread.is_alive() for thread in threads)
