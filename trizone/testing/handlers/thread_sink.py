"""Delivers batches of stream records to a test's function, in threads, so that it may block and call the cluster."""

import asyncio
import inspect
import sys
import threading
import time
import traceback
import uuid
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Final

import orjson

from trizone.dynamo.triggers.batches import NotCalled, Outcome, Raised, RecordBatch, Returned
from trizone.testing.handlers.python_runner import Context, result_json
from trizone.testing.handlers.threads import in_daemon_thread

type Function = Callable[[Any, Any], object]
ERRORS_KEPT: Final = 1_000
CALLS_AT_ONCE: Final = 32


class ThreadSink:
    """The `Sink` through which a stream's consumer calls a function of this process, as Lambda calls a handler.

    `errors` has the latest exceptions by request id. An async function runs on one loop of its own.
    """

    def __init__(self, function: Function, timeout_s: float) -> None:
        self.errors: dict[str, BaseException] = {}
        self._function = function
        self._timeout_s = timeout_s
        self._slots = asyncio.Semaphore(CALLS_AT_ONCE)
        self._threads: dict[str, int] = {}  # the thread of each running call, by request id
        self._closed: asyncio.Future[None] = asyncio.Future()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._loop_lock = threading.Lock()
        self._coroutines: dict[str, Awaitable[object]] = {}

    async def deliver(self, batch: RecordBatch) -> Outcome:
        """Call the function, and return the outcome. A thread cannot be killed, so a call that times out runs on."""
        async with self._slots:
            if not self._closed.done():
                request_id = str(uuid.uuid4())
                deadline_ms = int((time.time() + self._timeout_s) * 1000)
                context = Context(batch.mapping.function_arn, request_id, deadline_ms)
                call = in_daemon_thread(partial(self._call, batch.event(), context))
                either: list[asyncio.Future[Any]] = [call, self._closed]
                try:
                    await asyncio.wait(either, timeout=self._timeout_s, return_when=asyncio.FIRST_COMPLETED)
                finally:
                    call.cancel()  # or a late result would be sent to a loop that has ended
            if self._closed.done():
                return NotCalled("The test has ended")
        if call.cancelled():  # `cancel` has no effect on a finished call, so this one has timed out
            late = f"The function timed out after {self._timeout_s:g} s{self._place(request_id)}"
            return self._raised(TimeoutError(late), request_id)
        result = call.result()
        return Returned(result, request_id) if isinstance(result, bytes) else self._raised(result, request_id)

    def place(self) -> str:
        """Return the stack trace of the oldest running call, as the end of a sentence, or "" if there is none."""
        oldest_request = next(iter(self._threads.copy()), "")
        return self._place(oldest_request)

    def close(self) -> None:
        """Stop waiting for the calls under way, and cancel those of an async function."""
        with self._loop_lock:
            if not self._closed.done():
                self._closed.set_result(None)
                if self._loop is not None:
                    self._loop.call_soon_threadsafe(self._loop.stop)

    def _raised(self, error: BaseException, request_id: str) -> Raised:
        self.errors[request_id] = error
        if len(self.errors) > ERRORS_KEPT:
            del self.errors[next(iter(self.errors))]
        text = "".join(traceback.format_exception_only(error)).strip()
        return Raised(text.encode(errors="backslashreplace").decode(), request_id)

    def _place(self, request_id: str) -> str:
        """Return the stack trace of this call from the function inwards, as the end of a sentence, or ""."""
        coroutine = self._coroutines.get(request_id)
        frame = getattr(coroutine, "cr_frame", None) or sys._current_frames().get(self._threads.get(request_id, 0))
        frames = [] if frame is None else traceback.extract_stack(frame)
        own = max((at for at, each in enumerate(frames) if each.filename == __file__), default=-1)
        lines = "".join(traceback.format_list(frames[own + 1 :])).rstrip()
        return f"; a call is at\n{lines}" if lines else ""

    # --- in other threads ---

    def _call(self, event: bytes, context: Context) -> bytes | BaseException:
        """Call the function, and return its result as JSON, or its exception."""
        request_id = context.aws_request_id
        self._threads[request_id] = threading.get_ident()
        try:
            result = self._function(orjson.loads(event), context)
            if inspect.isawaitable(result):
                self._coroutines[request_id] = result
                result = self._await(result)
            return result if isinstance(result, BaseException) else result_json(result)
        except BaseException as error:  # pytest.fail raises no Exception
            return error
        finally:
            del self._threads[request_id]
            self._coroutines.pop(request_id, None)

    def _await(self, work: Awaitable[object]) -> object:
        """Run `work` on the function's own loop, which starts on first use. Return its result or its exception."""
        with self._loop_lock:
            if self._closed.done():
                if inspect.iscoroutine(work):
                    work.close()
                return None
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                threading.Thread(target=_run, args=(self._loop,), name="trizone-trigger", daemon=True).start()
            running = asyncio.run_coroutine_threadsafe(_caught(work), self._loop)
        return running.result()


async def _caught(work: Awaitable[object]) -> object:
    try:
        return await work
    except BaseException as error:  # SystemExit would end the loop
        return error


def _run(loop: asyncio.AbstractEventLoop) -> None:
    with asyncio.Runner(loop_factory=lambda: loop) as runner:  # it cancels the remaining tasks
        runner.get_loop().run_forever()
