"""Loads the user's function for `trizone table backfill --transform FILE.py:FUNCTION`, and runs it in this process.

The function gets an item with Python values, and returns the new item or None. The attributes that it reads are
tracked, so that the write can be conditional on them.
"""

import decimal
import inspect
import sys
import threading
import traceback
from collections.abc import Mapping
from pathlib import Path
from types import ModuleType

from trizone.cluster.runtime.text_files import TextError, closest, decode_text, suggestion
from trizone.data_tools.backfill.changes import ProposedItem, UnconvertibleError
from trizone.data_tools.backfill.plain_items import TrackedItem, plain_item, typed_item
from trizone.dynamo.errors import ApiError
from trizone.dynamo.number import DIGITS_MAX
from trizone.dynamo.values import AttributeValue, Item, canonical_item, dump
from trizone.errors import CommandError
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent, ignore_progress

_MODULE = "trizone_transform"
_LOOKS_MAX = 10_000
"""This many calls that return None are checked for a forgotten `return`."""


class FunctionTransform:
    """The `Transform` that calls the user's function, from one thread at a time.

    `definition` identifies it in a checkpoint. The constructor runs the file, and raises CommandError.
    """

    def __init__(self, place: str, on_progress: ProgressCallback = ignore_progress) -> None:
        file, _, self.name = place.rpartition(":")
        if not file or not self.name.isidentifier():
            raise CommandError(f"--transform {place!r} is not FILE.py:FUNCTION, such as tiers.py:add_tier.")
        self._path = Path(file).absolute()
        self._call_lock = threading.Lock()
        try:
            self.source = decode_text(self._path.read_bytes())
        except OSError as error:
            raise CommandError(f"{file} cannot be read: {error.strerror}.") from None
        except TextError as error:
            raise CommandError(f"{file} cannot be read: {error}.") from None
        module = sys.modules[_MODULE] = ModuleType(_MODULE)
        module.__file__ = str(self._path)
        sys.path.append(str(self._path.parent))  # last, so that a file there cannot replace a module that we import
        try:
            with decimal.localcontext(prec=DIGITS_MAX):
                exec(compile(self.source, self._path, "exec", dont_inherit=True), vars(module))
                self._decimals = decimal.getcontext()  # the file's rounding must hold in other threads too
                if self._decimals.prec == decimal.DefaultContext.prec:  # 28 digits would round silently
                    self._decimals.prec = DIGITS_MAX
        except (Exception, SystemExit) as error:
            raise CommandError(f"{file} cannot be loaded: {self._described(error)}.") from None
        function = getattr(module, self.name, None)
        if not callable(function):
            known = [name for name, each in vars(module).items() if callable(each)]
            raise CommandError(f"{file} has no function {self.name}.{suggestion(closest(self.name, known))}")
        if inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function):
            raise CommandError(f"{self.name} must be a plain function, without async or yield.")
        self._function = function
        self._looks_left = _LOOKS_MAX
        self._on_progress = on_progress
        self.definition = [self.name, self.source]

    def __call__(self, item: Item) -> ProposedItem | None:
        """Return what the user's function makes of the item, as a `Transform` does."""
        given = plain_item(item)
        with self._call_lock, decimal.localcontext(self._decimals):
            try:
                result = self._function(given)
            except (Exception, SystemExit) as error:
                raise UnconvertibleError(self._described(error)) from None
            if result is None:
                self._look_for_lost_change(given, item)
                return None
            # `given.reads` has the names that the function has read. A new mapping may come from compiled code, which
            # bypasses that tracking, so every attribute then counts as read.
            if not isinstance(result, TrackedItem):
                given.reads.update(item)
            return ProposedItem(_stored(result), [name for name in given.reads if name and isinstance(name, str)])

    def _look_for_lost_change(self, given: TrackedItem, item: Item) -> None:
        """Warn if the function changed its argument: a forgotten `return` would look like a finished backfill."""
        if self._looks_left:
            self._looks_left -= 1
            if given != plain_item(item):
                self._looks_left = 0
                text = f"{self.name} changed an item and returned None, which leaves it; return the item to write it."
                self._on_progress(ProgressEvent("warning", text))

    def _described(self, error: BaseException) -> str:
        """Describe an error, with the last line of the user's file in its traceback."""
        lines = [each.lineno for each in traceback.extract_tb(error.__traceback__) if each.filename == str(self._path)]
        return f"{type(error).__name__}: {error}" + (f" ({self._path.name}, line {lines[-1]})" if lines else "")


def _stored(result: object) -> Item:
    """Convert the function's result to a canonical item. Raises UnconvertibleError."""
    if not isinstance(result, Mapping):
        raise UnconvertibleError(f"The function returned a {type(result).__name__}, and not an item or None")
    try:
        return {name: _checked(name, value) for name, value in typed_item(result).items()}
    except (TypeError, ValueError, RecursionError) as error:
        raise UnconvertibleError(str(error)) from None


def _checked(name: str, value: AttributeValue) -> AttributeValue:
    try:
        item = canonical_item({name: value})
        dump(item)  # it refuses lone surrogates
    except (ApiError, TypeError) as error:
        raise UnconvertibleError(f"{name!a}: {error.message if isinstance(error, ApiError) else error}") from None
    return item[name]
