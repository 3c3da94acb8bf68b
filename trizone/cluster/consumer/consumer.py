"""Runs one event source mapping: follows its settings, takes its lease, and starts a worker for each ready shard.

A mapping sends a table's stream to a function, as a Lambda trigger does. Its consumers run in routers or in a user's
process. The `Host` gives them the stream and the stored progress, and the `Sink` calls the function. A *term* is one
period in which a consumer holds the mapping's lease, and so is the only one that delivers.

The tasks nest: `run` watches the mapping, `_serve_each_version` starts over when its settings change, `_run_terms`
competes for the lease, and `_ShardScheduler` starts the workers.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable
from functools import partial
from typing import Final

from trizone.cluster.consumer.lease import Lease
from trizone.cluster.consumer.ports import Host, Sink
from trizone.cluster.consumer.shard_worker import ShardWorker
from trizone.cluster.consumer.term import SharedLimits, Term
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.runtime.waiting import wait_at_most
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.cursor import FINISHED, OLDEST
from trizone.dynamo.triggers.mappings import EventSourceMapping

LIST_INTERVAL_S: Final = 60.0
"""Shards are listed when one has ended, and this often besides."""
LIST_CHILDREN_INTERVAL_S: Final = 0.25
"""The interval instead while shards are expected, such as the children of a finished one."""
LIST_PAUSE_S: Final = 0.02
"""The shortest time between two listings."""
FINISH_TIMEOUT_S: Final = 2.0
"""How long a consumer that stops waits for calls under way. The next owner repeats the others."""
RELEASE_TIMEOUT_S: Final = 1.0
RETRY_INTERVAL_S: Final = 0.5

_log = logging.getLogger(__name__)


class StreamConsumer:
    """One consumer of a mapping. Any number may run for the same mapping, and one at a time delivers."""

    def __init__(
        self, host: Host, sink: Sink, clock: Clock, new_owner: Callable[[], str], shared: SharedLimits | None = None
    ) -> None:
        """Create a consumer, which does nothing until `run`.

        `new_owner` must return a name for the lease's owner that was never used. All consumers of a process get the
        same `shared` limits.
        """
        self._host, self._sink, self._clock, self._new_owner = host, sink, clock, new_owner
        self._shared = shared or SharedLimits()
        self.term: Term | None = None
        """Set while this consumer owns the mapping."""
        self.mapping: EventSourceMapping | None = None
        self._last_term: Term | None = None
        self._earlier_counts: dict[str, int] = {}  # summed over the terms before `_last_term`
        self._is_outdated = asyncio.Event()  # set when the mapping's delivery settings have changed
        self._version_tasks, self._term_tasks = Tasks(), Tasks()

    async def run(self) -> None:
        """Consume until the mapping is deleted. After a cancellation, call `close` to hand the mapping over."""
        while (changed := await self._next_mapping(self.mapping)) is not None:
            before, self.mapping = self.mapping, changed
            if before is None:
                self._version_tasks.restarting("trigger", self._serve_each_version)
            elif not changed.delivers_like(before):
                self._is_outdated.set()
        await self.close()

    async def close(self) -> None:
        """Give the calls under way a moment to finish, save the checkpoint, and release the lease."""
        await self._version_tasks.stop()
        await self._hand_over(FINISH_TIMEOUT_S)

    def counts(self) -> dict[str, int]:
        """Return the counters `handled`, `dropped`, `failures` and `failed_calls`, summed over all terms."""
        term = self._last_term
        latest = (term.handled, term.dropped, term.failures, term.failed_calls) if term else (0, 0, 0, 0)
        names = ("handled", "dropped", "failures", "failed_calls")
        return {name: self._earlier_counts.get(name, 0) + count for name, count in zip(names, latest, strict=True)}

    async def _serve_each_version(self) -> None:
        """Deliver with the mapping's current settings if it is enabled, and start over whenever they change."""
        while self.mapping is not None:
            self._is_outdated.clear()
            self._term_tasks = Tasks()
            if self.mapping.enabled:
                self._term_tasks.restarting("trigger", partial(self._run_terms, self.mapping))
            await self._is_outdated.wait()
            # No timeout: an abandoned call would go on running, and could finish after the call that repeats it.
            await self._hand_over(None)

    async def _hand_over(self, finish_s: float | None) -> None:
        """End the current term: wait for the calls under way, stop the workers, and release the lease.

        `finish_s` limits the wait; None means no limit. If the release fails, the next owner waits for the lease to
        expire.
        """
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(finish_s):
                while (term := self.term) is not None:
                    await term.end_calls()
                    if term is self.term:
                        break  # otherwise the term ended meanwhile, and a new one may have calls of its own
        term = self.term
        await self._term_tasks.stop()
        if term is not None:
            with contextlib.suppress(TimeoutError, ApiError):
                async with asyncio.timeout(RELEASE_TIMEOUT_S):
                    await term.lease.release(term.progress())

    async def _next_mapping(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        """Return the mapping once it differs from `known`, or after a while; None if it was deleted.

        Errors are retried.
        """
        while True:
            try:
                return await self._host.mapping(known)
            except ApiError as error:
                _log.debug("a mapping cannot be read: %s", error)
                await asyncio.sleep(RETRY_INTERVAL_S)

    async def _run_terms(self, mapping: EventSourceMapping) -> None:
        """Acquire the lease and deliver until it is lost, again and again until cancelled."""
        while True:
            lease, workers = Lease(self._host, self._clock, self._new_owner()), Tasks()
            stored = await lease.acquire()
            self.term = term = Term(mapping, self._host, self._sink, self._clock, lease, stored, self._shared)
            self._earlier_counts, self._last_term = self.counts(), term
            try:
                workers.restarting("trigger_shards", _ShardScheduler(term, workers).follow)
                await lease.keep(term.progress)
                _log.info("another process has taken over the mapping %s", mapping.uuid)
            finally:
                self.term = None
                await workers.stop()


class _ShardScheduler:
    """Keeps a worker on each shard that is ready, which means that its parent has been delivered in full."""

    def __init__(self, term: Term, tasks: Tasks) -> None:
        self._term, self._tasks = term, tasks
        self._running: set[str] = set()
        self._shard_finished = asyncio.Event()

    async def follow(self) -> None:
        """List the shards and start the missing workers, whenever a shard finishes or the interval has passed."""
        term, cursor = self._term, self._term.cursor
        while True:
            self._shard_finished.clear()
            listing = await term.with_retries(term.host.shards)
            parents, has_begun = {shard.id: shard.parent for shard in listing.shards}, bool(cursor.positions)
            finished = {shard for shard, position in cursor.positions.items() if position == FINISHED}
            cursor.update(listing.shards)
            for shard, position in cursor.ready().items():
                if shard not in self._running:
                    self._running.add(shard)
                    # A child that a running mapping has not read yet must be delivered from its first record. If its
                    # parent has left the listing without being finished, whole shards may have expired unread.
                    parent = parents.get(shard, "") if has_begun and position == OLDEST else ""
                    has_gap = bool(parent) and parent not in parents and parent not in finished
                    self._tasks.restarting("trigger_shard", partial(self._work, shard, bool(parent), has_gap))
            await asyncio.sleep(LIST_PAUSE_S)
            await wait_at_most(
                self._shard_finished,
                LIST_CHILDREN_INTERVAL_S if cursor.lacks_children and not listing.is_disabled else LIST_INTERVAL_S,
            )

    async def _work(self, shard: str, must_be_whole: bool, has_gap: bool) -> None:
        await ShardWorker(self._term, shard, must_be_whole=must_be_whole, has_gap=has_gap).run()
        self._running.discard(shard)
        self._shard_finished.set()
