"""Patches that refuse a replacement which no longer fits the code that it replaces."""

import builtins
import dis
import inspect
import pkgutil
import textwrap
from annotationlib import Format
from inspect import Parameter
from unittest.mock import patch


class BrokenMutantError(Exception):
    """A mutant has another bug than the one that it is meant to have."""


def replaced(owner, name, new):
    """Return a patch that sets an attribute. `owner` is a class or module, or its dotted name."""
    return Patch(owner, name, lambda _: new)


def wrapped(owner, name, make):
    """Return a patch that replaces a function by `make(function)`."""
    return Patch(owner, name, make)


def edited(owner, name, old, new):
    """Return a patch that replaces the text `old`, which must occur once, in the source of a function."""

    def make(function):
        source, defined = textwrap.dedent(inspect.getsource(function)), {}
        if source.count(old) != 1:
            raise BrokenMutantError(f"{name} must contain {old!r} exactly once")
        exec(source.replace(old, new), function.__globals__, defined)
        if unknown := _global_names(defined[name].__code__) - {*function.__globals__, *vars(builtins)}:
            raise BrokenMutantError(f"the edit of {name} uses unknown names: {sorted(unknown)}")
        return defined[name]

    return Patch(owner, name, make)


async def nothing_async(*_):
    """Stand in for a coroutine function that a mutant leaves out."""


class Patch:
    """A context manager that can be entered repeatedly. It checks its replacement before the first use."""

    def __init__(self, owner, name, make):
        self._owner, self._name, self._make = owner, name, make
        self._is_checked = False
        self._active = []

    def checked(self):
        """Check the patch now, and return it. This is for one that a mutant enters only in the course of a run."""
        with self:
            return self

    def __enter__(self):
        owner = pkgutil.resolve_name(self._owner) if isinstance(self._owner, str) else self._owner
        if not hasattr(owner, self._name):
            raise BrokenMutantError(f"{owner} has no {self._name}")
        current = getattr(owner, self._name)
        new = self._active[-1].new if self._active else self._make(current)
        if not self._is_checked and (reason := _misfit(inspect.getattr_static(owner, self._name), new)):
            raise BrokenMutantError(f"the replacement of {owner.__name__}.{self._name} {reason}")
        self._is_checked = True
        self._active.append(patch.object(owner, self._name, new))
        self._active[-1].start()

    def __exit__(self, *_):
        self._active.pop().stop()


def _misfit(original, new):
    """Return why the users of `original` could not use `new`, or "" if they can."""
    if isinstance(original, staticmethod | classmethod):
        is_alike = type(new) is type(original)
        return _misfit(original.__func__, new.__func__) if is_alike else f"must be a {type(original).__name__}"
    if callable(original) != callable(new):
        return "must be callable" if callable(original) else "must be a value or a property"
    if not callable(original):
        return ""
    if inspect.iscoroutinefunction(original) != inspect.iscoroutinefunction(new):
        return "must be async" if inspect.iscoroutinefunction(original) else "must not be async"
    expected = inspect.signature(original, annotation_format=Format.STRING)
    offered = inspect.signature(new, follow_wrapped=False, annotation_format=Format.STRING)
    parameters = expected.parameters.values()
    required = [each for each in parameters if each.default is Parameter.empty]
    if not (_accepts(offered, required) and _accepts(offered, parameters)):
        return f"has the signature {offered}, but callers expect {expected}"
    return ""


def _accepts(signature, parameters):
    """Return whether the signature allows a call with one argument for each of these parameters."""
    positional = [each for each in parameters if each.kind < Parameter.KEYWORD_ONLY]
    keywords = {each.name: each for each in parameters if each.kind >= Parameter.KEYWORD_ONLY}
    try:
        signature.bind(*positional, **keywords)
    except TypeError:
        return False
    return True


def _global_names(code):
    own = {each.argval for each in dis.get_instructions(code) if each.opname == "LOAD_GLOBAL"}
    return own.union(*map(_global_names, filter(inspect.iscode, code.co_consts)))
