"""Delivers batches of stream records to a Lambda handler in child processes, one for each concurrent call."""

import asyncio
import time
import uuid
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from typing import Protocol

from trizone.dynamo.triggers.batches import Outcome, RecordBatch, Returned
from trizone.testing.handlers.child import HandlerProcess
from trizone.testing.handlers.code_watch import CodeWatch
from trizone.testing.handlers.definition import Handler
from trizone.testing.handlers.failure import HandlerError


class HandlerObserver(Protocol):
    """A listener that shows the user what one handler does."""

    def reloading(self) -> None:
        """Report that the code has changed."""
        ...

    def output(self, lines: list[str]) -> None:
        """Show the lines that a process has printed."""
        ...

    def not_loaded(self, error: HandlerError) -> None:
        """Report that a process could not load the handler."""
        ...

    def calling(self, batch: RecordBatch) -> Callable[[bytes | HandlerError, float], None]:
        """Report that a call begins. Return a callback that takes its result or error, and its duration in seconds."""
        ...


class ProcessSink:
    """A pool of one handler's processes, which serves as the `Sink` of one or more streams' consumers.

    A call that begins after an edit runs the new code.
    """

    def __init__(self, handler: Handler, environment: Mapping[str, str], observer: HandlerObserver) -> None:
        self._handler = handler
        self._environment = environment
        self._observer = observer
        self._watch = CodeWatch(handler)
        self._version: int | None = None
        self._slots = asyncio.Semaphore(handler.concurrency)
        self._idle: list[HandlerProcess] = []

    async def load(self) -> None:
        """Start a process before the first batch, so that the observer learns of an error early."""
        try:
            async with self._child():
                pass
        except HandlerError as error:
            self._observer.not_loaded(error)

    async def deliver(self, batch: RecordBatch) -> Outcome:
        """Call the handler with the batch, and return the outcome. A cancellation kills the process."""
        request_id = str(uuid.uuid4())
        report_end = None
        began = 0.0
        try:
            async with self._child() as child:
                report_end = self._observer.calling(batch)
                began = time.monotonic()
                payload = await child.call(batch.mapping.function_arn, batch.event(), request_id)
        except HandlerError as error:
            if report_end is None:
                self._observer.not_loaded(error)
            else:
                report_end(error, time.monotonic() - began)
            return error.outcome(request_id)
        report_end(payload, time.monotonic() - began)
        return Returned(payload, request_id)

    async def close(self) -> None:
        """End the processes, once no call is under way."""
        idle = self._idle
        self._idle = []
        await asyncio.gather(*(child.close() for child in idle))

    @asynccontextmanager
    async def _child(self) -> AsyncIterator[HandlerProcess]:
        """Lend the block an idle or new process with the current code. Raises HandlerError."""
        async with self._slots:
            version = await self._watch.version()
            if self._version not in (None, version):
                self._observer.reloading()
            self._version = version
            while old := self._find_outdated(version):
                self._idle.remove(old)
                await old.close()
            is_loaded = bool(self._idle)
            child = self._idle.pop() if is_loaded else self._new(version)
            try:
                if not is_loaded:
                    await child.start(self._environment)
                    if child.launch:
                        self._watch.include(child.launch.bundled_files())
                    is_loaded = True
                yield child
            finally:
                if is_loaded and child.is_usable:
                    self._idle.append(child)
                else:
                    await child.close()

    def _find_outdated(self, version: int) -> HandlerProcess | None:
        """Return an idle process that has ended or runs another version of the code, or None."""
        return next((each for each in self._idle if each.version != version or not each.is_usable), None)

    def _new(self, version: int) -> HandlerProcess:
        return HandlerProcess(self._handler, version, self._observer.output)
