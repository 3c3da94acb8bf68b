"""Resolves the symbol tables and ids of text Ion, at the same bounded cost as those of binary Ion.

Their tokens reach amazon.ion with `MARK` in front, so that it takes them for ordinary symbols.
"""

from __future__ import annotations

from collections.abc import MutableMapping
from typing import Any, Final

from amazon.ion.core import IonType
from amazon.ion.simple_types import IonPySymbol

from trizone.formats.ion_binary import NO_TEXT, NO_VALUE, TABLE, AnnotatedList, SymbolTable
from trizone.formats.rows import TOO_MANY_VALUES, FileError

MARK: Final = "zQ7x4Kj9v2Wm"
"""Arbitrary, so that no real text begins with it."""
VERSION: Final = "$ion_1_0"


def marked(token: str) -> str:
    """A symbol with the mark. A quoted one also gets an underscore, because '$10' is no id."""
    return f"'{MARK}_{token[1:]}" if token.startswith("'") else MARK + token


class MarkedSymbols:
    """The symbols of one file."""

    def __init__(self, values_max: int) -> None:
        self._symbols = SymbolTable()
        self._values_max = self._left = values_max

    def resolved(self, value: Any) -> Any:
        """A top-level value without marks; `NO_VALUE` for a table or a version. Raises ValueError and FileError."""
        self._left = self._values_max
        names = self._annotations(value)
        if not names and isinstance(value, str) and value == MARK + VERSION:
            self._symbols.take({})
            return NO_VALUE
        is_table = names[:1] == (TABLE,) and value.ion_type is IonType.STRUCT
        top = [value]
        pending: list[Any] = [top]
        while pending:
            container = pending.pop()
            if isinstance(container, list):
                container[:] = [self._member(each, pending) for each in container]
            else:
                members = {self._text(name): self._member(each, pending) for name, each in container.items()}
                container.clear()
                container.update(members)
        if is_table:
            self._symbols.take(top[0] or {})
        return NO_VALUE if is_table or (isinstance(value, str) and value == MARK + "$2") else top[0]

    def _member(self, value: Any, pending: list[Any]) -> Any:
        if isinstance(value, IonPySymbol):
            value = value if value.text is None else value.text
        if isinstance(value, str):
            return NO_TEXT if (text := self._text(value)) is None else text
        if isinstance(value, list) and (names := self._annotations(value)):
            value = AnnotatedList(value)
            value.annotations = names
        if isinstance(value, list | MutableMapping):
            pending.append(value)
        return value

    def _annotations(self, value: Any) -> tuple[str | None, ...]:
        return tuple(self._unmarked(each.text) for each in getattr(value, "ion_annotations", ()))

    def _text(self, name: str | None) -> str | None:
        """Each use of an id adds its text to the item's size."""
        text = self._unmarked(name)
        if name and name.startswith(MARK + "$"):
            self._left -= len(text or "")
            if self._left < 0:
                raise FileError(TOO_MANY_VALUES)
        return text

    def _unmarked(self, name: str | None) -> str | None:
        if name is None or not name.startswith(MARK):
            return name
        token = name.removeprefix(MARK)
        return self._symbols.text(int(token[1:])) if token[0] == "$" and token[1].isdigit() else token.removeprefix("_")
