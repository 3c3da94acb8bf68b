"""Reads the arguments of the application's running functions: to find wrappers, and to make a call a second time."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from itertools import islice, takewhile
from types import CellType, CodeType, FrameType, FunctionType
from typing import Any, Final

DECISIVE: Final = (
    "UpdateExpression",
    "ConditionExpression",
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
DEPTH_MAX: Final = 8
MEMBERS_MAX: Final = 50


def forwarders(frames: Sequence[FrameType], request: Mapping[str, Any]) -> int:
    """Count the frames, from the first, whose arguments have the request's expression."""
    name = next((each for each in DECISIVE if each in request), None)
    if name is None:
        return 0
    return sum(1 for _ in takewhile(partial(_was_given, name, request[name]), frames))


def _was_given(name: str, expression: object, frame: FrameType) -> bool:
    """Return whether the expression is an argument of the frame, or is in one, and was not put there by its code."""
    constants = frame.f_code.co_consts
    if any(each is expression for each in constants):
        return False
    for argument in _arguments(frame).values():
        if argument is expression:
            return True
        if type(argument) is dict and name not in constants:
            argument = tuple(islice(argument.values(), MEMBERS_MAX))
        if type(argument) is tuple and any(each is expression for each in argument[:MEMBERS_MAX]):
            return True
    return False


def _arguments(frame: FrameType) -> dict[str, Any]:
    """Return the present values of the frame's parameters."""
    names, rest, keywords = inspect.getargs(frame.f_code)
    values = frame.f_locals
    return {name: values.get(name) for name in (*names, rest, keywords) if name}


def copied_arguments(frame: FrameType) -> dict[str, Any]:
    """Return the frame's arguments, with copies of plain containers. Other objects, such as locks, stay shared."""
    return {name: _copied(value, DEPTH_MAX) for name, value in _arguments(frame).items()}


def _copied(value: Any, depth: int) -> Any:
    if depth and type(value) is dict:
        return {name: _copied(each, depth - 1) for name, each in list(value.items())}
    if depth and type(value) in (list, tuple, set):
        return type(value)(_copied(each, depth - 1) for each in list(value))
    return value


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
