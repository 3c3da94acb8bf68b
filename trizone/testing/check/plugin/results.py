"""Observes what the application does with a reply: whether it reads the remainder, and what its functions return.

A remainder is a member of a reply that says that work remains, such as UnprocessedItems or LastEvaluatedKey.
`pytest --trizone-check` uses these observations to tell code that drops it from code that passes it to its caller.

A result is flattened to `Values`, texts by path such as {"result.items.*.id": "7"}, so that runs can be compared.
"""

from __future__ import annotations

import dis
import gc
import sys
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from enum import Enum
from itertools import islice
from json import loads
from types import FrameType, FunctionType, ModuleType
from typing import Any, Final

from trizone.testing.check.case import ARGUMENTS, BARE_BOOLEAN
from trizone.testing.check.model import REMAINDERS, Ending, FailureCause, Values

DEPTH_MAX: Final = 6
LEAVES_MAX: Final = 2_000
LIST_LEAVES_MAX: Final = 500
"""For each list inside a result, so that a long list of items does not hide the page token after it."""
TEXT_MAX: Final = 200
_OPAQUE_PACKAGES: Final = ("aioboto3", "aiobotocore", "boto3", "botocore", "logging", "threading", "_pytest")
"""Their objects change with every request, and carry no result."""
_RETURNS: Final = ("RETURN_VALUE", "RETURN_CONST")
_SUSPENSIONS: Final = ("YIELD_VALUE", "RESUME")
_COLLECTOR_CAN_CRASH: Final = (3, 11) <= sys.version_info < (3, 11, 3)
"""Under a profiler's hook, these versions' garbage collector visits freed values on a running generator's stack
(CPython's gh-101975)."""


class WatchedReply(dict[str, Any]):
    """A reply that calls `on_look` when the code may have read what remains."""

    on_look: Callable[[], None]

    def _note(self, name: object) -> None:
        if name in REMAINDERS:
            self.on_look()

    def __getitem__(self, name: str) -> Any:
        self._note(name)
        return super().__getitem__(name)

    def __contains__(self, name: object) -> bool:
        self._note(name)
        return super().__contains__(name)

    def get(self, name: str, default: Any = None, /) -> Any:
        """Return a member as `dict.get` does, and note the access."""
        return self[name] if name in self else default

    def pop(self, name: str, /, *default: Any) -> Any:
        """Remove a member as `dict.pop` does, and note the access."""
        self._note(name)
        return super().pop(name, *default)

    def __iter__(self) -> Iterator[str]:  # with this, a copy reads each member through `__getitem__`
        return super().__iter__()

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)


class ReturnWatch:
    """A recorder of how frames end. It uses the profiler's hook, because coverage tools use the tracer's."""

    def __init__(self) -> None:
        self.endings: dict[FrameType, Ending | None] = {}
        self.after_return: dict[FrameType, Callable[[], object]] = {}
        """Called once the frame has returned without an error."""
        self._running: set[FrameType] = set()
        self._has_paused_collector = False

    def watch(self, frames: list[FrameType]) -> None:
        """Note these frames, and watch the calling thread until all have ended. That slows the thread down."""
        for frame in frames:
            if self.endings.setdefault(frame, None) is None:
                self._running.add(frame)
        if _COLLECTOR_CAN_CRASH and gc.isenabled():
            gc.disable()
            self._has_paused_collector = True
        if sys.getprofile() is None:
            sys.setprofile(self._on_event)

    def close(self) -> None:
        """Stop watching, and let go of the frames. Other threads stop at their next event."""
        self.endings = {}
        self.after_return = {}
        self._running = set()
        if self._has_paused_collector:
            gc.enable()

    def _on_event(self, frame: FrameType, event: str, value: object) -> None:
        """Record the end of a watched frame. The profiler reports an exception or a suspension as a "return" too."""
        if not self._running:
            sys.setprofile(None)
        elif event == "return" and frame in self.endings:
            instruction = _last_instruction(frame)
            if instruction not in _SUSPENSIONS:
                result = result_values(value) | _held_by_arguments(frame)
                self.endings[frame] = Ending(has_raised=instruction not in _RETURNS, result=result)
                self._running.discard(frame)
            if instruction in _RETURNS and frame in self.after_return:
                self._call_unwatched(self.after_return.pop(frame))

    def _call_unwatched(self, work: Callable[[], object]) -> None:
        """Call `work` from the profiler's hook, which gets no events meanwhile.

        The ends of the frames that `work` adds to `endings` are therefore not seen. If it raises, all count as raising.
        """
        known = set(self.endings)
        try:
            work()
        except Exception:
            self.endings |= dict.fromkeys(self.endings.keys() - known, Ending(True, {}))
            raise


def _last_instruction(frame: FrameType) -> str:
    """Return the name of the instruction with which the frame has ended, or is suspended."""
    opcodes = frame.f_code.co_code[frame.f_lasti : frame.f_lasti + 4 : 2]  # this one and the next, two bytes apart
    last, *following = (dis.opname[opcode] for opcode in opcodes)
    return "YIELD_VALUE" if following == ["YIELD_FROM"] else last  # at an await, Python 3.10 steps back to repeat that


def failure_cause(error: BaseException | None) -> FailureCause:
    """Return what the type of a test's exception says about its cause."""
    if any(each.__name__ == "ParamValidationError" for each in type(error).__mro__):  # botocore may be vendored
        return "invalid-request"
    # A mock that is used up raises StopIteration, which a generator or a coroutine turns into a RuntimeError.
    inner = error.__cause__ if type(error) is RuntimeError else error
    lacks_lambda_context = isinstance(error, AttributeError) and error.name == "get_remaining_time_in_millis"
    return "missing-stub" if isinstance(inner, StopIteration) or lacks_lambda_context else ""


def result_values(result: object) -> Values:
    """Return the parts of a result that are not empty or false. All members of a list share one path."""
    if isinstance(result, bool):
        return {BARE_BOOLEAN: "True"} if result else {}
    texts: dict[str, list[str]] = {}
    with suppress(Exception):  # the application's objects may do anything
        for path, text in islice(_leaves("result", result, DEPTH_MAX), LEAVES_MAX):
            texts.setdefault(path, []).append(text)
    return {path: "\n".join(sorted(each)) for path, each in texts.items()}


def _held_by_arguments(frame: FrameType) -> Values:
    """Return which parts of the arguments are not empty. A function may leave a remainder in `self` or in a queue."""
    names = frame.f_code.co_varnames[: frame.f_code.co_argcount + frame.f_code.co_kwonlyargcount]
    # An argument that the function has reassigned cannot be told from the caller's, so plain containers do not count.
    arguments = {name: frame.f_locals.get(name) for name in names}
    objects = {name: value for name, value in arguments.items() if type(value).__module__ != "builtins"}
    return {ARGUMENTS + path.removeprefix("result"): "" for path in result_values(objects)}


def _leaves(path: str, value: object, depth: int) -> Iterator[tuple[str, str]]:
    """Yield the path and text of each leaf of a value, without running its code or triggering a `WatchedReply`."""
    if isinstance(value, str | bytes) and value[:1] in ("{", "[", b"{", b"["):
        with suppress(ValueError):  # the body of an HTTP response
            value = loads(value)
    if value is None or value is False or isinstance(value, type | ModuleType | FunctionType):
        return
    if not isinstance(value, dict) and type(value).__module__.partition(".")[0] in _OPAQUE_PACKAGES:
        return
    members: Any
    if not depth:
        members = ()
        yield path, type(value).__name__
    elif isinstance(value, dict):
        members = (each for each in dict.items(value) if each[0] != "ResponseMetadata")
    elif isinstance(value, tuple | list | set | frozenset | deque):
        members = enumerate(value) if isinstance(value, tuple) else (("*", each) for each in value)
    elif hasattr(type(value), "__dataclass_fields__"):
        members = ((name, getattr(value, name)) for name in type(value).__dataclass_fields__)  # type: ignore[attr-defined]
    elif hasattr(value, "__dict__") and not isinstance(value, Enum | str | int):
        members = [("class", type(value).__name__), *vars(value).items()]
    else:
        if value not in ("", b""):
            yield path, repr(value)[:TEXT_MAX]
        return
    for name, member in members:
        is_list = isinstance(member, list)
        yield from islice(_leaves(f"{path}.{name}", member, depth - 1), LIST_LEAVES_MAX if is_list else None)
