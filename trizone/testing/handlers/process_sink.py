"""Delivers batches to a handler in child processes, one for each concurrent call."""

from __future__ import annotations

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
    """Is told what one handler does."""

    def reloading(self) -> None:
        """The code has changed."""
        ...

    def output(self, lines: list[str]) -> None:
        """A process has printed these."""
        ...

    def not_loaded(self, error: HandlerError) -> None:
        """A process could not load the handler."""
        ...

    def calling(self, batch: RecordBatch) -> Callable[[bytes | HandlerError, float], None]:
        """A call begins. The result is called with how it ended, and its seconds."""
        ...


class ProcessSink:
    """A `Sink` that several mappings may share. A call that begins after an edit runs the new code."""

    def __init__(self, handler: Handler, environment: Mapping[str, str], observer: HandlerObserver) -> None:
        self._handler, self._environment, self._observer = handler, environment, observer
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
        """As `Sink.deliver`. A cancellation kills the process."""
        request_id, ended, began = str(uuid.uuid4()), None, 0.0
        try:
            async with self._child() as child:
                ended, began = self._observer.calling(batch), time.monotonic()
                payload = await child.call(batch.mapping.function_arn, batch.event(), request_id)
        except HandlerError as error:
            if ended is None:
                self._observer.not_loaded(error)
            else:
                ended(error, time.monotonic() - began)
            return error.outcome(request_id)
        ended(payload, time.monotonic() - began)
        return Returned(payload, request_id)

    async def close(self) -> None:
        """End the processes, once no call is under way."""
        idle, self._idle = self._idle, []
        await asyncio.gather(*(child.close() for child in idle))

    @asynccontextmanager
    async def _child(self) -> AsyncIterator[HandlerProcess]:
        """A process with the current code. Raises HandlerError."""
        async with self._slots:
            version = await self._watch.version()
            if self._version not in (None, version):
                self._observer.reloading()
            self._version = version
            while old := next((each for each in self._idle if each.version != version or not each.is_usable), None):
                self._idle.remove(old)
                await old.close()
            child, is_loaded = (self._idle.pop(), True) if self._idle else (self._new(version), False)
            try:
                if not is_loaded:
                    await child.start(self._environment)
                    self._watch.include(child.launch.bundled_files() if child.launch else ())
                    is_loaded = True
                yield child
            finally:
                if is_loaded and child.is_usable:
                    self._idle.append(child)
                else:
                    await child.close()

    def _new(self, version: int) -> HandlerProcess:
        return HandlerProcess(self._handler, version, self._observer.output)
