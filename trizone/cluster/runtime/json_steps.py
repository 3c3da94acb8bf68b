"""Decodes, encodes and frees large JSON values in steps. Pure.

The functions are generators, and at each `yield` a service may serve other requests (`steps.py`).

msgspec finds where the members of a list or object end, without building them. orjson decodes every member, so the
result is what `orjson.loads` makes of the whole text.
"""

import re
from bisect import bisect
from collections.abc import Iterable
from itertools import accumulate
from typing import Any, Final

import msgspec
import orjson

from trizone.cluster.runtime.steps import Steps, map_steps

PIECE_BYTES = 128 << 10
"""This much of the densest JSON takes about 10 ms to decode."""
PIECE_COMMAS = 16_000
SPARSE_BYTES = 1 << 20
"""A text up to this size is not divided if it has at most `PIECE_COMMAS`. It is mostly strings, which are cheap."""
DEPTH_MAX: Final = 12
"""Deeper values are not divided, since each level reads its text again. A list in a batch's item is at level 7."""
NAMES_MAX: Final = 256
"""An object with more members is decoded at once, since each costs several microseconds here."""

_OPENING: Final = re.compile(rb"[ \t\r\n]*([\[{])")
_NAME: Final = re.compile(rb'[ \t\r\n]*("(?:[^"\\]++|\\.)*+")[ \t\r\n]*:[ \t\r\n]*')
_SEPARATOR: Final = re.compile(rb"[ \t\r\n]*(?:,|(\})[ \t\r\n]*\Z)")
_elements_of = msgspec.json.Decoder(list[msgspec.Raw]).decode
_members_of = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


class JsonPieces:
    """Decodes a text in pieces, and keeps them alive, since freeing them all at once would block for long too."""

    def __init__(self) -> None:
        self._pieces: list[object] = []  # each after its parts

    def decode(self, text: bytes) -> Steps[Any]:
        """Return the text's value. Raises orjson.JSONDecodeError."""
        try:
            return (yield from self._value(memoryview(text), 0))
        except ValueError, msgspec.DecodeError, RecursionError:  # it is invalid, or repeats a name
            pass
        yield from self.release()
        return orjson.loads(text)

    def release(self) -> Steps[None]:
        """Let go of one piece in each step. That frees it, unless the value is still in use."""
        while self._pieces:
            self._pieces.pop()
            yield

    def _value(self, text: memoryview, depth: int) -> Steps[Any]:
        """Decode a value that is nested `depth` deep: in pieces if it is a costly list or object, else at once."""
        opening = _OPENING.match(text)
        if opening is None or depth >= DEPTH_MAX or not _is_costly(text):
            value = _decoded(text, depth)
        elif opening[1] == b"[":
            value = yield from self._list(text, depth)
        else:
            value = yield from self._object(text, opening.end(), depth)
        self._pieces.append(value)
        yield
        return value

    def _list(self, text: memoryview, depth: int) -> Steps[list[Any]]:
        """Decode a list, with about `PIECE_BYTES` of its elements in each step."""
        elements = _elements_of(text)
        yield
        offsets = [0, *accumulate(map(len, elements))]
        values: list[Any] = []
        while len(values) < len(elements):
            first = len(values)
            end = bisect(offsets, offsets[first] + PIECE_BYTES) - 1
            if end <= first + 1:  # a single element, which may have to be divided itself
                values.append((yield from self._value(memoryview(elements[first]), depth + 1)))
            else:
                piece = _decoded(b"[%b]" % b",".join(elements[first:end]), depth)
                self._pieces.append(piece)
                values += piece
                yield
        return values

    def _object(self, text: memoryview, at: int, depth: int) -> Steps[Any]:
        """Decode the members from `at` on. Raises ValueError unless they cover the whole text."""
        lengths = list(map(len, _members_of(text).values()))
        yield
        if not 0 < len(lengths) <= NAMES_MAX:
            return _decoded(text, depth)
        values = {}
        for length in lengths:
            name = _matched(_NAME, text, at)
            end = name.end() + length
            separator = _matched(_SEPARATOR, text, end)
            values[orjson.loads(name[1])] = yield from self._value(text[name.end() : end], depth + 1)
            at = separator.end()
        if not separator[1]:  # no closing brace: the text has more members than msgspec's dictionary
            raise ValueError("a name is repeated")
        return values


def _is_costly(text: memoryview) -> bool:
    return len(text) > PIECE_BYTES and (len(text) > SPARSE_BYTES or bytes(text).count(b",") > PIECE_COMMAS)


def _matched(pattern: re.Pattern[bytes], text: memoryview, at: int) -> re.Match[bytes]:
    """Return the match at `at`. Raises ValueError if there is none: a repeated name has shifted the offsets."""
    if (match := pattern.match(text, at)) is None:
        raise ValueError("a name is repeated")
    return match


def _decoded(text: bytes | memoryview, depth: int) -> Any:
    """Decode one value inside `depth` lists, so that orjson's limit on nesting holds as for the whole text."""
    value = orjson.loads(b"".join((b"[" * depth, text, b"]" * depth)) if depth else text)
    for _ in range(depth):
        (value,) = value
    return value


def encoded_each(values: Iterable[object], option: int = 0) -> Steps[list[orjson.Fragment]]:
    """Encode one value in each step. `orjson.dumps` then only copies the results."""
    return map_steps(lambda value: orjson.Fragment(orjson.dumps(value, option=option)), values)
