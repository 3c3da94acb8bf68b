"""Labels each DynamoDB request of a checked suite with its `Origin`, and gathers what only this process can see.

For `pytest --trizone-check`, the origin tells the test server which line of the application has made a request. It is
read from the stack, and followed across tasks and thread pools. During a rerun this module also records what the
application's functions return, and whether they read a reply's remainder, such as UnprocessedItems.

A `Trial` is a rerun with one fault at one line. The fault "duplicate-batch" gives a stream's handler its event twice.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from copy import deepcopy
from functools import partial
from itertools import count
from json import dumps
from types import FrameType
from typing import Any, Final, Literal, NamedTuple, TypeAlias

from trizone.testing.check.model import FAILED_WRITE, REMAINDERS, SECOND_CALL, CallSite, Ending, Origin, Trial
from trizone.testing.check.plugin.arguments import consumers, forwarders, is_sized_by_caller
from trizone.testing.check.plugin.backoff import ShortBackoff
from trizone.testing.check.plugin.call_sites import CallerFrame, CallSites, qualified_name, stack_of
from trizone.testing.check.plugin.results import ReturnWatch, WatchedReply
from trizone.testing.check.plugin.second_call import IN_SECOND_CALL, SecondCall, is_awaited
from trizone.testing.redirect.patches import Patches

TRIGGER_MODULE: Final = "trizone.testing.handlers.thread_sink"
_Method: TypeAlias = Callable[..., Any]
_STARTED_BY: Final = ContextVar[tuple[CallerFrame, ...]]("trizone_started_by", default=())
"""The application's frames that have started this task, or given this work to a thread."""
_REQUEST: Final = ContextVar("trizone_request", default="")
"""The id of the application's request that botocore is making in this context during a rerun, or ""."""
_PARAMETERS: Final = ContextVar[Any]("trizone_parameters", default=None)
"""The parameters of the latest call of botocore in this context, as the application has passed them."""


class _DueCall(NamedTuple):
    """A function that makes a second call, with the state of its trial."""

    trial: SecondCall
    call: _Method


class Origins:
    """The tracker of requests' origins. Call `begin` before each test and `end` after it.

    While `is_paused`, all requests count as the test's own.
    """

    def __init__(self, sites: CallSites, patches: Patches) -> None:
        self.is_paused = True
        self.second_call: SecondCall | None = None
        """The latest run's second call into the application, if its trial has one."""
        self._sites = sites
        self._backoff = ShortBackoff(self._is_retrying)
        self._retrying: FrameType | None = None  # the outermost frame of a call whose batch was left unprocessed
        self._numbers = count()
        self._calls: dict[FrameType, str] = {}  # the id of each call into the application, by its outermost frame
        self._stacks: dict[str, list[FrameType]] = {}  # by request id: the application's frames
        self._looked: dict[str, bool] = {}  # by request id: whether the remainder was read
        self._returns: ReturnWatch | None = None  # only during a rerun
        self._only_watched: CallSite | None = None  # the trial's site, if results elsewhere do not matter
        self._repeats: Trial | None = None  # the trial that still has to call a handler twice
        patches.wrap("botocore.client", "BaseClient._make_api_call", self._call_api)
        patches.wrap("aiobotocore.client", "AioBaseClient._make_api_call", self._await_api)
        patches.wrap("concurrent.futures.thread", "ThreadPoolExecutor.submit", self._submit)
        patches.wrap("asyncio.base_events", "BaseEventLoop.create_task", self._create_task)

    def begin(self, trial: Trial | None, *, is_rerun: bool) -> None:
        """Start to label a test's requests. Only a rerun is watched closely, since that takes time."""
        self.is_paused = False
        self._returns = ReturnWatch() if is_rerun else None
        self._only_watched = trial.site if trial and trial.kind not in ("race", "duplicate-batch") else None
        self._repeats = trial if trial and trial.kind == "duplicate-batch" else None
        self.second_call = SecondCall(trial) if trial and trial.fault in (SECOND_CALL, FAILED_WRITE) else None

    def end(self) -> tuple[dict[str, bool], dict[str, list[Ending | None]]]:
        """Stop labelling, and return two maps by request id.

        The first says whether the reply's remainder was read. The second has what each of the application's functions
        on the request's stack returned or raised, outermost first, or None where that is unknown.
        """
        if self.second_call is not None:
            self.second_call.close()
        self._backoff.end()
        self._retrying = None
        known = self._returns.endings if self._returns else {}
        looked = self._looked
        endings = {request: list(map(known.get, frames)) for request, frames in self._stacks.items()}
        if self._returns is not None:
            self._returns.close()
        self.is_paused = True
        self._returns = None
        self._calls = {}
        self._stacks = {}
        self._looked = {}
        return looked, endings

    @contextmanager
    def paused(self) -> Iterator[None]:
        """Treat the block's requests as the test's own."""
        before = self.is_paused
        self.is_paused = True
        try:
            yield
        finally:
            self.is_paused = before

    def header(self, port: int) -> str:
        """Return the `Origin` of the request that this thread is preparing, as JSON for an HTTP header.

        `port` is that of the test's own `trizone.Cluster` if the request is for one, and otherwise 0.
        """
        origin = Origin(port=port)
        _REQUEST.set("")
        if callers := self._callers(self._only_watched):
            outermost = callers[0]
            innermost, *outer = stack_of(callers)
            parameters = _PARAMETERS.get() or {}
            frames = [each.frame for each in reversed(callers)]
            request = str(next(self._numbers))
            call = self._calls.setdefault(outermost.frame, request)
            trigger = self._trigger(callers)
            origin = Origin(
                file=innermost.file,
                line=innermost.line,
                function=innermost.function,
                call=call,
                entry=f"{outermost.file}:{qualified_name(outermost.frame.f_code)}",
                request=request,
                trigger=trigger,
                port=port,
                callers=tuple(outer),
                forwarders=forwarders(frames, parameters),
                consumers=consumers(frames),
                is_sized_by_caller=is_sized_by_caller(frames, parameters),
                is_parallel=bool(_STARTED_BY.get()),
                is_second_call=self.second_call is not None and outermost.frame in self.second_call.frames,
            )
            if self._returns is not None:
                self._stacks[request] = [each.frame for each in callers]
                _REQUEST.set(request)
        return dumps(vars(origin))

    def _callers(self, only_watched: CallSite | None = None) -> list[CallerFrame]:
        """Return the application's frames, outermost first, including those that have started this task or thread.

        A rerun watches how they end, unless the innermost is at another line than `only_watched`.
        """
        if self.is_paused:
            return []
        callers, is_complete = self._sites.callers(sys._getframe())
        if callers and self._returns is not None:
            _, file, line = callers[-1]
            if only_watched is None or (file, line) == (only_watched.file, only_watched.line):
                self._returns.watch([each.frame for each in callers])
        if not is_complete:
            callers = [*_STARTED_BY.get(), *callers]
        if callers and (second_call := IN_SECOND_CALL.get()):
            second_call.frames.add(callers[0].frame)
        return callers

    def _create_task(self, original: _Method, *arguments: Any, **keywords: Any) -> Any:
        return _started_by(self._callers(), original, *arguments, **keywords)

    def _submit(self, original: _Method, executor: Any, work: _Method, /, *arguments: Any, **keywords: Any) -> Any:
        """Submit work to a thread pool, so that it knows the frames that have submitted it."""
        if not (callers := self._callers()):
            return original(executor, work, *arguments, **keywords)
        if isinstance(work, partial) and getattr(work.func, "__qualname__", "") == "Context.run" and work.args:
            work = partial(work.func, _started_by, callers, *work.args, **work.keywords)  # as from asyncio.to_thread
        return original(executor, partial(_started_by, callers, work), *arguments, **keywords)

    def _call_api(self, original: _Method, client: Any, operation_name: str, api_params: Any) -> Any:
        """Make a call of botocore, and the trial's second call if that is due."""
        due = self._due_call(client, operation_name)
        if due and not due.trial.follows_request:
            due.trial.run_in_thread(due.call)
        _PARAMETERS.set(api_params)
        _REQUEST.set("")
        reply = self._watched(original(client, operation_name, api_params))
        if due and due.trial.follows_request:
            due.trial.run_in_thread(due.call)
        return reply

    async def _await_api(self, original: _Method, client: Any, operation_name: str, api_params: Any) -> Any:
        """Make a call of aiobotocore, and the trial's second call if that is due."""
        due = self._due_call(client, operation_name)
        if due and not due.trial.follows_request:
            await self._await_second_call(due)
        _PARAMETERS.set(api_params)
        _REQUEST.set("")
        reply = self._watched(await original(client, operation_name, api_params))
        if due and due.trial.follows_request:
            await self._await_second_call(due)
        return reply

    async def _await_second_call(self, due: _DueCall) -> None:
        if is_awaited(self._callers()):
            await due.trial.run_in_task(due.call)
        else:
            due.trial.run_in_thread(due.call)

    def _due_call(self, client: Any, operation: str) -> _DueCall | None:
        """Return the trial's second call, if it is to run at this request."""
        second_call = IN_SECOND_CALL.get() or self.second_call
        if second_call is None or not (callers := self._callers()):
            return None
        call = second_call.before_request(client, operation, callers)
        return _DueCall(second_call, partial(_as_new_call, call)) if call else None

    def _is_retrying(self) -> bool:
        return any(each.frame is self._retrying for each in self._callers())

    def _watched(self, reply: Any) -> Any:
        """Wrap a reply that has a remainder, so that reading the remainder is recorded."""
        request = _REQUEST.get()
        if not (request in self._stacks and type(reply) is dict):
            return reply
        frames = self._stacks[request]
        if reply.get("UnprocessedItems") or reply.get("UnprocessedKeys"):
            self._retrying = frames[0]
            self._backoff.begin()
        elif not _STARTED_BY.get():  # otherwise a parallel batch may still be unfinished
            self._retrying = None
        if not any(map(reply.get, REMAINDERS)):
            return reply
        watched = WatchedReply(reply)
        self._looked[request] = False
        watched.on_look = partial(self._looked.__setitem__, request, True)
        return watched

    def _trigger(self, callers: list[CallerFrame]) -> Literal["", "mapping", "direct"]:
        """Return who has called the running stream handler: a "mapping", the test ("direct"), or "" if none runs.

        If the test has, and a duplicate-batch trial targets this line, also arrange a second call of the handler.
        """
        if any(each.f_globals.get("__name__") == TRIGGER_MODULE for each in _frames_from(callers[0].frame)):
            return "mapping"
        for frame, _, _ in callers:
            if (arguments := _stream_arguments(frame)) is None:
                continue
            # Look the handler up by name to include its decorators, which may be what makes it idempotent.
            # `called` is then the frame of the outermost decorator.
            name = frame.f_code.co_name
            handler: Any = frame.f_globals.get(name)
            if _is_method(frame):
                handler = getattr(frame.f_locals.get(frame.f_code.co_varnames[0]), name, None)
            code = getattr(handler, "__code__", None)
            called = next((each for each in _frames_from(frame) if each.f_code is code), None)
            if called is None or frame.f_code.co_flags & (inspect.CO_COROUTINE | inspect.CO_GENERATOR):
                continue
            site = self._repeats.site if self._repeats else None
            is_target = site and (site.file, site.line) == (callers[-1].file, callers[-1].line)
            if is_target and self._returns is not None:
                self._repeats = None
                self._returns.watch([called])
                with suppress(Exception):  # an event that cannot be copied is used again as it is
                    arguments[0] = deepcopy(arguments[0])
                self._returns.after_return[called] = partial(handler, *arguments)
            return "direct"
        return ""


def _started_by(callers: list[CallerFrame], work: _Method, /, *arguments: Any, **keywords: Any) -> Any:
    """Call `work` with `_STARTED_BY` set to `callers`."""
    token = _STARTED_BY.set(tuple(callers))
    try:
        return work(*arguments, **keywords)
    finally:
        _STARTED_BY.reset(token)


def _as_new_call(call: _Method) -> Any:
    """Make a call in a new thread or task, without counting the frames that have started it as its callers."""
    _STARTED_BY.set(())
    return call()


def _frames_from(frame: FrameType | None) -> Iterator[FrameType]:
    while frame is not None:
        yield frame
        frame = frame.f_back


def _is_method(frame: FrameType) -> bool:
    return frame.f_code.co_varnames[:1] in (("self",), ("cls",))


def _stream_arguments(frame: FrameType) -> list[Any] | None:
    """Return the frame's positional arguments after any `self`, if the first is an event of a DynamoDB stream."""
    first = 1 if _is_method(frame) else 0
    names = frame.f_code.co_varnames[first : frame.f_code.co_argcount]
    event = frame.f_locals.get(names[0]) if 0 < len(names) <= 2 else None
    records = event.get("Records") if type(event) is dict else None
    is_event = type(records) is list and records and type(records[0]) is dict and "dynamodb" in records[0]
    return [frame.f_locals.get(name) for name in names] if is_event else None
