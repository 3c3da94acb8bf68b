"""Runs the trigger functions that tests add to an in-process cluster, and waits until they have handled all writes.

A mapping is Lambda's event source mapping, which connects a table's stream to a function. It has caught up when its
progress, the saved checkpoints, has reached the end of a listing of the stream's shards.

This runs on the cluster's loop, and calls its router directly.
"""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from trizone.cluster.catalog.mappings import MAPPINGS
from trizone.cluster.consumer.backlog import first_waiting
from trizone.cluster.consumer.consumer import StreamConsumer
from trizone.cluster.consumer.ports import Listing
from trizone.cluster.consumer.term import SharedLimits
from trizone.cluster.runtime.tasks import Tasks
from trizone.dynamo.errors import ApiError
from trizone.dynamo.triggers.mappings import EventSourceMapping
from trizone.dynamo.triggers.progress import OK, MappingProgress
from trizone.router.embedding import MappingHost, RouterTriggers
from trizone.testing.handlers.attachment import new_owner
from trizone.testing.handlers.thread_sink import ERRORS_KEPT, Function, ThreadSink
from trizone.toolkit.terminal.text import counted

PAUSE_MIN_S: Final = 0.001
PAUSE_MAX_S: Final = 0.05
AFTER_ERROR_S: Final = 1.0
"""How long a wait goes on after an error, so that the next wait does not raise the errors of the same writes."""

_NONE_REPORTED: Final[tuple[MappingProgress, set[str]]] = (MappingProgress(), set())


class Problem(NamedTuple):
    """Why a wait has failed. `error` is the function's exception, if it runs in this process."""

    text: str
    error: BaseException | None = None
    is_timeout: bool = False


@dataclass
class _Watched:
    """A mapping that a wait observes. `listing` fixes the records that it must handle."""

    mapping: EventSourceMapping
    host: MappingHost
    progress: MappingProgress
    listing: Listing | None = None
    is_behind: bool = True

    def __str__(self) -> str:
        return f"The trigger {self.mapping.function_name} of the table {self.mapping.table_name}"


class ClusterFunctions:
    """The trigger functions of one cluster. They last as long as the router: until the cluster is reset or closed."""

    def __init__(self, router: RouterTriggers) -> None:
        self.is_closed = False
        self._router = router
        self._sinks: dict[str, ThreadSink] = {}
        self._consumers: list[StreamConsumer] = []
        self._shared = SharedLimits()
        self._tasks = Tasks()
        self._reported: dict[str, tuple[MappingProgress, set[str]]] = {}
        """By mapping: its progress, and the ids of its failures, at the last report."""

    def serve(self, uuid: str, function: Function, timeout_s: float) -> None:
        """Deliver the mapping's batches until it is deleted. Raises ValueError."""
        if self.is_closed:
            raise ValueError("the cluster was reset meanwhile")
        if uuid in self._sinks:
            raise ValueError("a function was added for this mapping before")
        context = self._router.context
        mapping = MAPPINGS.get(context.catalog.topology.records, uuid)
        if mapping and not mapping.local and context.settings.lambda_endpoint:
            raise ValueError("the router sends this mapping's batches to lambda_endpoint")
        sink = ThreadSink(function, timeout_s)
        self._sinks[uuid] = sink
        consumer = StreamConsumer(self._router.host(uuid), sink, context.clock, new_owner, self._shared)
        self._consumers.append(consumer)

        async def run() -> None:
            await consumer.run()
            self._consumers.remove(consumer)
            self._sinks.pop(uuid).close()

        self._tasks.restarting("trigger_function", run)

    async def close(self) -> None:
        """Stop, without waiting for the functions."""
        self.is_closed = True
        for sink in self._sinks.values():
            sink.close()
        await self._tasks.stop()
        await asyncio.gather(*(each.close() for each in self._consumers))

    async def wait(self, seconds: float, cascade: bool) -> Problem | None:
        """Wait until all enabled mappings have caught up. With `cascade`, that includes the functions' own writes.

        Return the oldest failure that was not reported yet, or else the timeout, or None after a success.
        """
        watched: dict[str, _Watched] = {}
        is_late = True
        rounds = 0
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds) as limit:
                while await self._catch_up(watched, limit) and cascade:
                    rounds += 1
                is_late = False
        if self.is_closed:
            return Problem("The cluster was reset or closed during the wait")
        if failed := next(filter(self._has_new_failures, watched.values()), None):
            return await self._failure(failed)
        return self._timeout(list(watched.values()), seconds, rounds) if is_late else None

    async def _catch_up(self, watched: dict[str, _Watched], limit: asyncio.Timeout) -> bool:
        """Wait until the writes made so far are handled. Return whether there was anything to wait for.

        The checkpoints of all mappings are read before any shards are listed. A function writes before its checkpoint
        is saved, so the listings then include the writes of every finished call.
        """
        pause_s = PAUSE_MIN_S
        loop = asyncio.get_running_loop()
        has_waited = False
        needs_listing = True  # until the shards of all mappings have been listed
        while not self.is_closed:
            try:
                await self._load(watched, anew=needs_listing)
                for each in watched.values():
                    if each.is_behind:
                        await self._update_is_behind(each)
                needs_listing = False
                if not any(each.is_behind for each in watched.values()):
                    return has_waited
            except ApiError:
                pass  # an outage, which may end in time
            if any(map(self._has_new_failures, watched.values())) and not limit.expired():
                limit.reschedule(min(limit.when() or 0.0, loop.time() + AFTER_ERROR_S))
            await asyncio.sleep(pause_s)
            pause_s = min(PAUSE_MAX_S, 1.5 * pause_s)
            has_waited = True
        return False

    async def _load(self, watched: dict[str, _Watched], *, anew: bool) -> None:
        """Refresh the progress in `watched`, and drop deleted mappings. With `anew`, start over with all mappings."""
        mappings = MAPPINGS.all(self._router.context.catalog.topology.records)
        uuids = list(watched | mappings) if anew else list(watched)
        for uuid in uuids:
            mapping = mappings.get(uuid)
            host = self._router.host(uuid)
            progress = None if mapping is None else await host.load()
            if mapping is None or progress is None:
                watched.pop(uuid, None)
            elif anew:
                watched[uuid] = _Watched(mapping, host, progress, is_behind=mapping.enabled)
            else:
                watched[uuid].progress = progress
                watched[uuid].is_behind &= mapping.enabled

    async def _update_is_behind(self, each: _Watched) -> None:
        try:
            each.listing = each.listing or await each.host.shards()
            each.is_behind = bool(await first_waiting(each.host, each.progress, each.listing))
        except ApiError as error:
            if error.type != "ResourceNotFoundException":
                raise
            each.is_behind = False  # the stream is gone

    def _has_new_failures(self, watched: _Watched) -> bool:
        reported, _ = self._reported.get(watched.mapping.uuid, _NONE_REPORTED)
        return watched.progress.failures > reported.failures

    async def _failure(self, each: _Watched) -> Problem:
        """Describe the mapping's new failures, and mark them as reported."""
        uuid = each.mapping.uuid
        failures = []
        before, known = self._reported.get(uuid, _NONE_REPORTED)
        with suppress(ApiError):
            failures = await each.host.rows.failures(ERRORS_KEPT)
        self._reported[uuid] = each.progress, {failure.id for failure in failures}
        new = [failure for failure in reversed(failures) if failure.id not in known]
        errors = self._errors(each)
        dropped = each.progress.dropped - before.dropped
        text = f"{each} has dropped {counted(dropped, 'record')}" if dropped else f"{each} has failed"
        error = next((errors[failure.request_id] for failure in new if failure.request_id in errors), None)
        if not error:
            oldest_message = new[0].error if new else ""
            text += f": {oldest_message or each.progress.error}"
        return Problem(text, error)

    def _timeout(self, watched: list[_Watched], seconds: float, rounds: int) -> Problem:
        """Describe a timeout, with a line for each mapping that is still behind."""
        lines = [f"Triggers have not handled all writes within {seconds:g} s."]
        error: BaseException | None = None
        for each in watched:
            sink = self._sinks.get(each.mapping.uuid)
            progress = each.progress
            if not each.is_behind:
                continue
            if progress.error and progress.result != OK:
                lines.append(f"{each} is retrying after: {progress.error}")
                error = error or next(reversed(self._errors(each).values()), None)
            elif sink is None and not progress.owner:
                advice = f"set lambda_endpoint, or add a function with function_name={each.mapping.function_name!r}"
                lines.append(f"{each} is run by nobody: {advice}.")
            else:
                stack_trace = sink.place() if sink else ""
                lines.append(f"{each} is behind{stack_trace or '.'}")
        if rounds > 1:
            lines.append(
                "New writes keep coming. If no function writes to its own table without end, pass cascade=False."
            )
        return Problem("\n".join(lines), error, is_timeout=True)

    def _errors(self, each: _Watched) -> dict[str, BaseException]:
        """Return the function's exceptions by request id, if it runs in this process."""
        sink = self._sinks.get(each.mapping.uuid)
        return sink.errors if sink else {}
