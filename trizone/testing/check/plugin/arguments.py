"""Reads the arguments of the application's running functions: to find wrappers, and to make a call a second time."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import chain, islice, takewhile
from types import CellType, CodeType, FrameType, FunctionType, GeneratorType
from typing import Any, Final

DECISIVE: Final = (
    "UpdateExpression",
    "AttributeUpdates",
    "ConditionExpression",
    "Expected",
    "Statement",
    "TransactItems",
    "TransactStatements",
    "KeyConditionExpression",
    "FilterExpression",
    "RequestItems",
    "Item",
    "Key",
)
"""The members of a request that say what it does. The first that it has counts as its expression."""
DEPTH_MAX: Final = 20
MEMBERS_MAX: Final = 50


def forwarders(frames: Sequence[FrameType], request: Mapping[str, Any]) -> int:
    """Count the frames, from the first, whose arguments have the request's expression, or a generator that has it."""
    name = next((each for each in DECISIVE if each in request), None)
    if name is None:
        return 0
    count = sum(1 for _ in takewhile(partial(_was_given, name, request[name]), frames))
    ends_with_generator = count > 0 and frames[count - 1].f_code.co_flags & inspect.CO_GENERATOR
    return max(count, consumers(frames)) if ends_with_generator else count


def _was_given(name: str, expression: object, frame: FrameType) -> bool:
    """Return whether the expression is an argument of the frame, or is in one, and was not put there by its code."""
    constants = frame.f_code.co_consts
    if any(each is expression for each in (*constants, *_defaults(frame))):
        return False
    for argument in _arguments(frame).values():
        if argument is expression:
            return True
        if type(argument) is dict and name not in constants:
            argument = tuple(islice(argument.values(), MEMBERS_MAX))
        if type(argument) is tuple and any(each is expression for each in argument[:MEMBERS_MAX]):
            return True
    return False


def _defaults(frame: FrameType) -> tuple[object, ...]:
    """Return the default arguments of the frame's function, if its module or its class has it under its name."""
    name = frame.f_code.co_name
    method = inspect.getattr_static(type(_arguments(frame).get("self")), name, None)
    function = method or frame.f_globals.get(name)
    if type(function) is not FunctionType:
        return ()
    return (*(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values())


def consumers(frames: Sequence[FrameType]) -> int:
    """Count the frames, from the first, up to the last that has a running generator as an argument."""
    inside = sum(1 for _ in takewhile(lambda each: not each.f_code.co_flags & inspect.CO_GENERATOR, frames))
    for count in range(len(frames), inside, -1):
        if any(map(_may_be_running, _arguments(frames[count - 1]).values())):
            return count
    return 0


def _may_be_running(argument: object) -> bool:
    """Return whether an argument is a running generator, or an iterator that may hide one."""
    if type(argument) is GeneratorType:
        return argument.gi_running
    return type(argument) in (chain, islice, map, filter)


def is_sized_by_caller(frames: Sequence[FrameType], request: Mapping[str, Any]) -> bool:
    """Return whether the request is a batch, and some frame's argument has as many members, and so may have more."""
    parts = request.get("RequestItems")
    if type(parts) is not dict:
        return False
    members = (each.get("Keys") if isinstance(each, dict) else each for each in parts.values())
    size = sum(len(each) for each in members if isinstance(each, list | tuple))
    choosers = frames[min(forwarders(frames, request), len(frames) - 1) :]
    values = [value for frame in choosers for value in _arguments(frame).values()]
    lists = [each for value in values if type(value) is dict for each in value.values() if type(each) is list]
    return any(type(each) in (list, tuple, set, dict, range, str) and len(each) == size for each in (*values, *lists))


def can_be_read(frame: FrameType) -> bool:
    """Return whether reading the frame's variables is safe. Before Python 3.13 it refills what `locals()` returned."""
    return "locals" not in frame.f_code.co_names


def _arguments(frame: FrameType) -> dict[str, Any]:
    """Return the present values of the frame's parameters."""
    if not can_be_read(frame):
        return {}
    names, rest, keywords = inspect.getargs(frame.f_code)
    values = frame.f_locals
    return {name: values.get(name) for name in (*names, rest, keywords) if name}


def copied_arguments(frame: FrameType) -> dict[str, Any]:
    """Return the frame's arguments, with copies of plain containers. Other objects, such as locks, stay shared."""
    return dict(_copied(_arguments(frame), DEPTH_MAX, {}))


def _copied(value: Any, depth: int, copies: dict[int, Any]) -> Any:
    """Copy nested containers, each once. A reference back to an enclosing one leads to its original."""
    if not depth or type(value) not in (dict, list, tuple, set):
        return value
    if id(value) not in copies:
        copies[id(value)] = value
        if type(value) is dict:
            copies[id(value)] = {name: _copied(each, depth - 1, copies) for name, each in list(value.items())}
        else:
            copies[id(value)] = type(value)(_copied(each, depth - 1, copies) for each in list(value))
    return copies[id(value)]


def same_call(frame: FrameType, arguments: Mapping[str, Any]) -> Callable[[], Any]:
    """Return a callable that runs the frame's function with these arguments. A frame does not know its function."""
    code: CodeType = frame.f_code
    values = frame.f_locals
    cells = tuple(CellType(values[name]) if name in values else CellType() for name in code.co_freevars)
    function = FunctionType(code, frame.f_globals, closure=cells)
    names, rest, keywords = inspect.getargs(code)
    positional = [arguments[name] for name in names[: code.co_argcount]]
    named = {name: arguments[name] for name in names[code.co_argcount :]}
    return lambda: function(*positional, *arguments.get(rest or "", ()), **named, **arguments.get(keywords or "", {}))
