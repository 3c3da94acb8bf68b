"""Resolves the symbol tables and ids of text Ion, at the same bounded cost as those of binary Ion.

An id such as `$10` refers to an entry of the file's symbol table. amazon.ion would resolve ids without any limit, so
`ion_parser.py` prefixes these tokens with `MARK`, and the library parses them as ordinary symbols. This module then
replaces the marked symbols in each parsed value.
"""

from collections.abc import MutableMapping
from typing import Any, Final

from amazon.ion.core import IonType
from amazon.ion.simple_types import IonPySymbol

from trizone.dynamo.digits import saturated
from trizone.formats.ion_binary import NO_TEXT, NO_VALUE, TABLE, AnnotatedList, SymbolTable
from trizone.formats.rows import TOO_MANY_VALUES, FileError

MARK: Final = "zQ7x4Kj9v2Wm"
"""Arbitrary, so that no real text begins with it."""
VERSION: Final = "$ion_1_0"
_VERSION_ID: Final = "$2"
"""The id of `VERSION` among Ion's system symbols."""


def marked(token: str) -> str:
    """Prefix a symbol with the mark. A quoted one also gets an underscore, because '$10' is no id."""
    return f"'{MARK}_{token[1:]}" if token.startswith("'") else MARK + token


class MarkedSymbols:
    """The resolver of one file's symbols. In each top-level value, ids may expand to `values_max` characters in all."""

    def __init__(self, values_max: int) -> None:
        self._symbols = SymbolTable()
        self._values_max = self._left = values_max

    def resolved(self, value: Any) -> Any:
        """Return a top-level value with its marked symbols resolved. Raises ValueError and FileError.

        A symbol table or a version marker updates the symbols instead, and gives `NO_VALUE`.
        """
        self._left = self._values_max
        names = self._annotations(value)
        if not names and isinstance(value, str) and value == MARK + VERSION:
            self._symbols.take({})  # a version marker resets the symbol table
            return NO_VALUE
        is_table = names[:1] == (TABLE,) and value.ion_type is IonType.STRUCT
        # Resolve in place, without recursion. The outer list lets the value itself be replaced like any member.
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
            return NO_VALUE
        if isinstance(value, str) and value == MARK + _VERSION_ID:  # written as an id, the marker resets nothing
            return NO_VALUE
        return top[0]

    def _member(self, value: Any, pending: list[Any]) -> Any:
        """Return a resolved member. If it is a container, add it to `pending` for its own members."""
        if isinstance(value, IonPySymbol):
            value = value if value.text is None else value.text
        if isinstance(value, str):
            text = self._text(value)
            return NO_TEXT if text is None else text
        if isinstance(value, list) and (names := self._annotations(value)):
            value = AnnotatedList(value)
            value.annotations = names
        if isinstance(value, list | MutableMapping):
            pending.append(value)
        return value

    def _annotations(self, value: Any) -> tuple[str | None, ...]:
        return tuple(self._unmarked(each.text) for each in getattr(value, "ion_annotations", ()))

    def _text(self, name: str | None) -> str | None:
        """Return a name's text. That of an id counts against the limit, because each use adds to the item's size."""
        text = self._unmarked(name)
        if name and name.startswith(MARK + "$"):
            self._left -= len(text or "")
            if self._left < 0:
                raise FileError(TOO_MANY_VALUES)
        return text

    def _unmarked(self, name: str | None) -> str | None:
        """Remove the mark from a name, and look it up if it is an id."""
        if name is None or not name.startswith(MARK):
            return name
        token = name.removeprefix(MARK)
        if token[0] == "$" and token[1].isdigit():
            return self._symbols.text(saturated(token[1:]))
        return token.removeprefix("_")
