"""Runs one mapping: follows its changes, takes its lease, and starts a worker for each shard that is ready."""

from __future__ import annotations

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
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.cursor import FINISHED, OLDEST
from trizone.dynamo.triggers.mappings import EventSourceMapping

LIST_S: Final = 60.0
"""Shards are listed when one has ended, and this often besides."""
LIST_SOON_S: Final = 0.25
LIST_PAUSE_S: Final = 0.02
FINISH_S: Final = 2.0
"""How long a consumer that stops waits for calls under way. The next owner repeats the others."""
RELEASE_S: Final = 1.0
RETRY_S: Final = 0.5

_log = logging.getLogger(__name__)


class StreamConsumer:
    """Any number may run for one mapping; one at a time delivers. `new_owner` returns a name that was never used."""

    def __init__(
        self, host: Host, sink: Sink, clock: Clock, new_owner: Callable[[], str], shared: SharedLimits | None = None
    ) -> None:
        """The consumers of a process have the same `shared` limits."""
        self._host, self._sink, self._clock, self._new_owner = host, sink, clock, new_owner
        self._shared = shared or SharedLimits()
        self.term: Term | None = None
        """Set while this consumer owns the mapping."""
        self.mapping: EventSourceMapping | None = None
        self._last_term: Term | None = None
        self._earlier_counts: dict[str, int] = {}
        self._is_outdated = asyncio.Event()
        self._versions, self._terms = Tasks(), Tasks()

    async def run(self) -> None:
        """Returns when the mapping is deleted. After a cancellation, `close` hands the mapping over."""
        while (changed := await self._changed(self.mapping)) is not None:
            before, self.mapping = self.mapping, changed
            if before is None:
                self._versions.restarting("trigger", self._serve_each_version)
            elif not changed.delivers_like(before):
                self._is_outdated.set()
        await self.close()

    async def close(self) -> None:
        """Give the calls under way a moment to finish, save the checkpoint, and release the lease."""
        await self._versions.stop()
        await self._hand_over(FINISH_S)

    def counts(self) -> dict[str, int]:
        """`handled`, `dropped`, `failures` and `failed_calls`, summed over all its terms."""
        term = self._last_term
        latest = (term.handled, term.dropped, term.failures, term.failed_calls) if term else (0, 0, 0, 0)
        names = ("handled", "dropped", "failures", "failed_calls")
        return {name: self._earlier_counts.get(name, 0) + count for name, count in zip(names, latest, strict=True)}

    async def _serve_each_version(self) -> None:
        while self.mapping is not None:
            self._is_outdated.clear()
            self._terms = Tasks()
            if self.mapping.enabled:
                self._terms.restarting("trigger", partial(self._own_again_and_again, self.mapping))
            await self._is_outdated.wait()
            await self._hand_over(None)  # a function goes on after its caller has left, and could overtake its repeat

    async def _hand_over(self, finish_s: float | None) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(finish_s):
                while (term := self.term) is not None:
                    await term.end_calls()
                    if term is self.term:
                        break
        term = self.term
        await self._terms.stop()
        if term is not None:
            with contextlib.suppress(TimeoutError, ApiError):
                async with asyncio.timeout(RELEASE_S):
                    await term.lease.release(term.progress())

    async def _changed(self, known: EventSourceMapping | None) -> EventSourceMapping | None:
        while True:
            try:
                return await self._host.mapping(known)
            except ApiError as error:
                _log.debug("a mapping cannot be read: %s", error)
                await asyncio.sleep(RETRY_S)

    async def _own_again_and_again(self, mapping: EventSourceMapping) -> None:
        while True:
            lease, workers = Lease(self._host, self._clock, self._new_owner()), Tasks()
            stored = await lease.acquire()
            self.term = term = Term(mapping, self._host, self._sink, self._clock, lease, stored, self._shared)
            self._earlier_counts, self._last_term = self.counts(), term
            try:
                workers.restarting("trigger_shards", _Lineage(term, workers).follow)
                await lease.keep(term.progress)
                _log.info("another process has taken over the mapping %s", mapping.uuid)
            finally:
                self.term = None
                await workers.stop()


class _Lineage:
    """Keeps a worker on each shard that is ready."""

    def __init__(self, term: Term, tasks: Tasks) -> None:
        self._term, self._tasks = term, tasks
        self._running: set[str] = set()
        self._one_ended = asyncio.Event()

    async def follow(self) -> None:
        term, cursor = self._term, self._term.cursor
        while True:
            self._one_ended.clear()
            listing = await term.with_retries(term.host.shards)
            listed, has_begun = {shard.id: shard.parent for shard in listing.shards}, bool(cursor.positions)
            finished = {shard for shard, position in cursor.positions.items() if position == FINISHED}
            cursor.update(listing.shards)
            for shard, position in cursor.ready().items():
                if shard not in self._running:
                    self._running.add(shard)
                    parent = listed.get(shard, "") if has_begun and position == OLDEST else ""
                    has_gap = bool(parent) and parent not in listed and parent not in finished
                    self._tasks.restarting("trigger_shard", partial(self._work, shard, bool(parent), has_gap))
            await asyncio.sleep(LIST_PAUSE_S)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(
                    LIST_SOON_S if cursor.lacks_children and not listing.is_disabled else LIST_S
                ):
                    await self._one_ended.wait()

    async def _work(self, shard: str, must_be_whole: bool, has_gap: bool) -> None:
        await ShardWorker(self._term, shard, must_be_whole=must_be_whole, has_gap=has_gap).run()
        self._running.discard(shard)
        self._one_ended.set()
