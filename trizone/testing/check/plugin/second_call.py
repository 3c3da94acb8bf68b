"""Pauses a call into the application before one of its requests, and makes the same call again meanwhile.

This is how `pytest --trizone-check` looks for races. The second call has its own thread, or its own task if the
application awaits its requests. If it has to wait, as for a lock that the first call holds, the first call goes on.
"""

from __future__ import annotations

import asyncio
import inspect
import os
import sys
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from contextvars import ContextVar, copy_context
from itertools import dropwhile
from threading import Thread  # a test's patch of threading.Thread must not reach it
from types import FrameType, FunctionType
from typing import Any, Final, Literal

from trizone.cluster.system.processes import raise_in_thread
from trizone.testing.check.model import SourceLine, Trial
from trizone.testing.check.plugin.arguments import can_be_read, copied_arguments, same_call
from trizone.testing.check.plugin.call_sites import CallerFrame, stack_of

IN_SECOND_CALL: Final = ContextVar["SecondCall | None"]("trizone_second_call", default=None)
STEP_S: Final = 0.01
PATIENCE_S: Final = 0.3
"""How long the second call may take to reach the paused request, besides `SLOWDOWN_MAX` times what the first took."""
SLOWDOWN_MAX: Final = 3
ENDING_S: Final = 5.0
"""How long it may take in all."""
DECORATOR_FRAMES_MAX: Final = 12
CAPTURED_MAX: Final = 1_000
_MIDDLEWARE: Final = frozenset(("call_next", "receive", "start_response", "get_response"))
"""The parameters of middleware, which consumes its request and so cannot be called twice."""
_GENERATORS: Final = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_THROTTLED: Final = "ProvisionedThroughputExceededException"


class AbandonedCallError(BaseException):
    """Ends a second call that has outlived its test."""


class SecondCall:
    """The state of one trial with a second call. `state` is the `RecordedRun.second_call`."""

    def __init__(self, trial: Trial) -> None:
        self.state: Literal["", "ended", "blocked"] = ""
        self.frames: set[FrameType] = set()
        """The second call's outermost frames in the application, by which its other threads are recognized."""
        self.follows_request = trial.after_read is not None
        """Whether the second call runs after the request at which it is due, and not before."""
        trial = trial.after_read or trial
        self._trial = trial
        self._stack = (SourceLine(trial.site.file, trial.site.line, trial.site.function), *trial.callers)
        self._names = {each.function.rpartition(".")[2] for each in self._stack}
        self._occurrences = 0
        self._entered: dict[FrameType, tuple[dict[str, Any], float]] = {}  # the arguments and time at a call's start
        self._patience_s = PATIENCE_S
        self._seen: set[tuple[SourceLine, ...]] = set()  # the stacks of the second call's requests
        self._thread: Thread | None = None
        self._task: asyncio.Task[Any] | None = None
        self._is_closed = False

    @contextmanager
    def capturing(self) -> Iterator[None]:
        """Copy the arguments of calls as they begin in this thread and in new ones, since functions change theirs."""
        tracer = sys.gettrace()
        thread_tracer = threading.gettrace()
        sys.settrace(self._on_call)
        threading.settrace(self._on_call)
        try:
            yield
        finally:
            sys.settrace(tracer)
            threading.settrace(thread_tracer)
            self.close()

    def _on_call(self, frame: FrameType, _event: str, _value: object) -> None:
        if self._is_closed or self._occurrences > self._trial.occurrence:
            sys.settrace(None)
        elif frame.f_code.co_name in self._names and self._is_on_stack(frame):
            self._capture(frame)

    def _is_on_stack(self, frame: FrameType) -> bool:
        name = os.path.basename(frame.f_code.co_filename)
        return any(each.file.endswith(name) for each in self._stack)

    def _capture(self, frame: FrameType) -> None:
        if frame not in self._entered and can_be_read(frame) and len(self._entered) < CAPTURED_MAX:
            self._entered[frame] = copied_arguments(frame), _now()

    def before_request(self, client: Any, operation: str, callers: list[CallerFrame]) -> Callable[[], Any] | None:
        """Return the second call, if it is due at this request. Raises the error of a write that is to fail."""
        stack = stack_of(callers)
        if self._is_closed and callers[0].frame in self.frames:
            raise AbandonedCallError
        if callers[0].frame in self.frames:
            self._note_progress(stack, operation)
            if stack == self._trial.refused[: len(stack)]:
                error = {"Error": {"Code": _THROTTLED, "Message": "Rate exceeded"}}
                raise client.exceptions.from_code(_THROTTLED)(error, operation)
            return None
        entry = _entry([each.frame for each in callers])
        if entry is None or self._is_closed:
            return None
        self._capture(entry)  # in an older thread or a fixture, this is the earliest chance
        if (stack, operation) != (self._stack, self._trial.site.operation):
            return None
        self._occurrences += 1
        if self._occurrences <= self._trial.occurrence and len(self._entered) > CAPTURED_MAX // 2:
            self._forget_calls_before(entry)
        if self._occurrences != self._trial.occurrence + 1 or entry not in self._entered:
            return None
        arguments, entered_at = self._entered[entry]
        self._patience_s += SLOWDOWN_MAX * (_now() - entered_at)
        return same_call(entry, arguments)

    def _forget_calls_before(self, entry: FrameType) -> None:
        """Make room for later calls, since a test may make any number before the trial's."""
        self._entered = dict(dropwhile(lambda each: each[0] is not entry, list(self._entered.items())))

    def _note_progress(self, stack: tuple[SourceLine, ...], operation: str) -> None:
        """Give the second call more time for each new request. One that polls for a lock repeats its requests."""
        if (stack, operation) == (self._stack[: len(stack)], self._trial.site.operation) and not self.follows_request:
            self._patience_s = ENDING_S
        elif stack not in self._seen:
            self._seen.add(stack)
            self._patience_s += PATIENCE_S

    def run_in_thread(self, call: Callable[[], Any]) -> None:
        """Make the second call in a thread, and return when it has ended or seems blocked."""

        def run() -> None:
            IN_SECOND_CALL.set(self)
            with suppress(BaseException):  # its error is a result, which `ReturnWatch` records
                result = call()
                if inspect.iscoroutine(result):
                    asyncio.run(self._as_task(lambda: result))

        self._thread = Thread(target=copy_context().run, args=(run,), name="trizone-second-call", daemon=True)
        self._thread.start()
        for _ in self._steps():
            self._thread.join(STEP_S)
            if not self._thread.is_alive():
                self.state = "ended"
                return
        self._give_up()

    async def run_in_task(self, call: Callable[[], Any]) -> None:
        """Make the second call, a coroutine function, on this loop. Return when it has ended or seems blocked."""
        task = asyncio.get_running_loop().create_task(self._as_task(call))
        for _ in self._steps():
            await asyncio.wait([task], timeout=STEP_S)
            if task.done():
                self.state = "ended"
                return
        self._give_up()

    async def _as_task(self, call: Callable[[], Any]) -> None:
        IN_SECOND_CALL.set(self)
        self._task = asyncio.current_task()
        with suppress(Exception, AbandonedCallError, SystemExit):
            await call()

    def _steps(self) -> Iterator[None]:
        """Yield once for each step of waiting. Steps are counted, so that a stall of the process takes no patience."""
        steps = 0
        while steps * STEP_S < min(self._patience_s, ENDING_S):
            steps += 1
            yield

    def _give_up(self) -> None:
        """Let the first call go on. A blocked task is cancelled, and a blocked thread continues when it can."""
        self.state = "blocked"
        if self._task is not None:
            with suppress(RuntimeError):  # its loop has closed
                self._task.get_loop().call_soon_threadsafe(self._task.cancel)
            if self._thread is not None:
                self._thread.join(PATIENCE_S)

    def close(self) -> None:
        """Give a blocked thread the time to end by itself, so that it releases its locks, and otherwise stop it."""
        if self._thread is not None and self._thread.ident is not None and not self._is_closed:
            self._thread.join(ENDING_S)
            if self._thread.is_alive():
                raise_in_thread(self._thread.ident, AbandonedCallError)
        self._is_closed = True
        self._entered = {}


def _now() -> float:
    """Return the time from a clock that tests do not freeze."""
    return os.times().elapsed


def is_awaited(callers: list[CallerFrame]) -> bool:
    """Return whether the function that would be called again is a coroutine function."""
    entry = _entry([each.frame for each in callers])
    return entry is not None and bool(entry.f_code.co_flags & inspect.CO_COROUTINE)


def _entry(frames: Sequence[FrameType]) -> FrameType | None:
    """Return the outermost of the application's frames that can be called again, or a decorator's frame around it."""
    entry = None
    for frame in reversed(frames):
        code = frame.f_code
        if _MIDDLEWARE.intersection(code.co_varnames[: code.co_argcount]) or not code.co_flags & inspect.CO_OPTIMIZED:
            break
        if not code.co_flags & _GENERATORS:
            entry = frame
    return _with_decorators(entry) if entry else None


def _with_decorators(entry: FrameType) -> FrameType:
    """Return the frame of a library's outermost decorator of the function, which may hold a lock, or else `entry`."""
    outermost = entry
    frame = entry.f_back
    for _ in range(DECORATOR_FRAMES_MAX):
        if frame is None:
            break
        held = (frame.f_locals.get(name) for name in frame.f_code.co_freevars)
        functions = (inspect.unwrap(each) for each in held if type(each) is FunctionType)
        takes_any = frame.f_code.co_flags & (inspect.CO_VARARGS | inspect.CO_VARKEYWORDS)
        if takes_any and any(getattr(each, "__code__", None) is entry.f_code for each in functions):
            outermost = frame
        frame = frame.f_back
    return outermost
