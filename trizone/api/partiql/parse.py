"""Parses PartiQL statements, once for each *shape*: the text without the literals that are values.

A parsed statement refers to its values by numbered *slots*. Each slot has a template (`values.py`), which gets the
literals once for each text, and from which `Parsed.fill` makes its value for one request.

Only valid statements share a shape. An invalid one is parsed as it is written, because its error may give a position.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from trizone.api.partiql.build import build
from trizone.api.partiql.literals import Outline, cut, piece_starts
from trizone.api.partiql.slots import Slots
from trizone.api.partiql.statements import Statement
from trizone.api.partiql.syntax import read
from trizone.api.partiql.values import Bound, Template, bind, fill
from trizone.cluster.runtime.steps import Steps, at_once
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.expressions import types
from trizone.dynamo.sized_cache import SizedCache, cached_by_size
from trizone.dynamo.values import AttributeValue, canonical_item

WORDS_MAX: Final = 4_096
"""Tokens per statement. Parsing a new shape takes about 4 µs per token."""
WORDS_TOGETHER_MAX: Final = 16_384
"""Tokens in all distinct statements of a request."""
CACHE_BYTES: Final = 16 << 20
"""The size of each cache. That of texts holds the largest request, whose statements several stages ask for."""
_ENTRY_BYTES: Final = 600
_CHARACTER_BYTES: Final = 8
"""A character takes up to four bytes in the key, and again in a name or value."""
_WORD_BYTES: Final = 150

_WORD: Final = re.compile(r"""'[^']*(?:''[^']*)*'|"[^"]*(?:""[^"]*)*"|\w+|[^\w\s]""")


class Parsed(msgspec.Struct, frozen=True, eq=False):
    """A statement, without the values of its parameters. Compared by identity."""

    statement: Statement
    parameter_count: int
    slots: tuple[Bound, ...]
    checks: tuple[types.Check, ...]

    def fill(self, parameters: Sequence[Any] | None) -> list[AttributeValue]:
        """Return the canonical values of the slots, given the request's parameters as decoded from JSON.

        Raises ValidationException, or SerializationException for parameters that are no attribute values.
        """
        # Wrap each parameter in a dummy item, because `canonical_item` has a fast path in C for canonical values.
        given = [canonical_item({"?": parameter})["?"] for parameter in parameters or ()]
        if len(given) != self.parameter_count:
            raise validation("Number of parameters in request and statement don't match.")
        values = [fill(slot, given) for slot in self.slots]
        for check in self.checks:
            fault = check(values)
            if fault is not None:
                raise validation(fault)
        return values


class _Shape(msgspec.Struct, frozen=True):
    """What statements of one shape share. `fixed` has the indexes of the pieces that belong to the shape."""

    statement: Statement
    parameter_count: int
    templates: tuple[Template, ...]
    checks: tuple[types.Check, ...]
    fixed: tuple[int, ...]
    words: int

    def with_literals(self, pieces: Sequence[str]) -> Parsed:
        """Return the statement that has these pieces. Raises ValidationException if one is not valid in its place."""
        slots = tuple([bind(template, pieces) for template in self.templates])
        return Parsed(self.statement, self.parameter_count, slots, self.checks)


type _ShapeKey = tuple[Outline, tuple[int, ...], tuple[str, ...]]
"""An outline, and the indexes and texts of its fixed pieces."""

_by_text: Final[SizedCache[str, Parsed]] = SizedCache(CACHE_BYTES)
_errors: Final[SizedCache[str, ApiError]] = SizedCache(CACHE_BYTES)
_fixed_by_outline: Final[SizedCache[Outline, tuple[int, ...]]] = SizedCache(CACHE_BYTES)
_shapes: Final[SizedCache[_ShapeKey, _Shape]] = SizedCache(CACHE_BYTES)


def parse(text: str) -> Parsed:
    """Parse a statement. Raises ValidationException with DynamoDB's message."""
    return _by_text.get(text) or at_once(_parse(text))


def parse_ahead(texts: Sequence[str]) -> Steps[None]:
    """Fill the caches in short steps, so that `check_total_tokens` and `parse` then give their results at once."""
    distinct = dict.fromkeys(texts)
    room = WORDS_TOGETHER_MAX
    for text in distinct:
        room -= _words(text)
        if room < 0:
            return
        yield
    for text in distinct:
        if text not in _by_text:
            with suppress(ApiError):  # `parse` raises it again, at the stage that reports it
                yield from _parse(text)
            yield


def check_total_tokens(texts: Iterable[str]) -> None:
    """Check that a request's statements together stay within the token limit. Raises ValidationException."""
    distinct = dict.fromkeys(texts)
    if sum(map(len, distinct)) <= WORDS_TOGETHER_MAX:
        return
    room = WORDS_TOGETHER_MAX
    for text in distinct:
        room -= _words(text)
        if room < 0:
            raise validation(
                f"The statements of a request have more than {WORDS_TOGETHER_MAX} words and signs together"
            )


def _count_words(text: str) -> int:
    """Return about the number of tokens. A quoted string counts as one."""
    return len(_WORD.findall(text))


def _size(text: str, words: int = 0) -> int:
    """Estimate the bytes of a cache's entry that keeps this text, and a parse of so many words."""
    return _ENTRY_BYTES + _CHARACTER_BYTES * len(text) + _WORD_BYTES * words


_words: Final = cached_by_size(_count_words, _size, CACHE_BYTES)


def _parse(text: str) -> Steps[Parsed]:
    """Parse a statement that is not cached, and cache the result or the error. Raises ValidationException."""
    if (known := _errors.get(text)) is not None:
        raise _copy_of(known)
    try:
        parsed, words = yield from _parse_by_shape(text)
    except ApiError as error:
        _errors.put(text, _copy_of(error), _size(text))
        raise
    _by_text.put(text, parsed, _size(text, words))
    return parsed


def _parse_by_shape(text: str) -> Steps[tuple[Parsed, int]]:
    """Return the statement and its shape's number of words. Raises ValidationException."""
    if len(text) > WORDS_MAX and _words(text) > WORDS_MAX:
        raise validation(f"The statement has more than {WORDS_MAX} words and signs")
    outline, pieces = cut(text)
    fixed = _fixed_by_outline.get(outline)
    if fixed is not None and (shape := _shapes.get(_key(outline, fixed, pieces))) is not None:
        try:
            return shape.with_literals(pieces), shape.words
        except ApiError:
            pass  # the full parse words the error, and finds the one that comes first
    yield
    shape = yield from _new_shape(text, pieces)
    size = _size(text, shape.words)
    _fixed_by_outline.put(outline, shape.fixed, size)
    _shapes.put(_key(outline, shape.fixed, pieces), shape, size)
    yield
    return shape.with_literals(pieces), shape.words


def _new_shape(text: str, pieces: Sequence[str]) -> Steps[_Shape]:
    """Parse the whole text, and check its literals. Raises ValidationException."""
    syntax = yield from read(text)
    slots = Slots(pieces, piece_starts(text))
    statement, parameter_count = yield from build(syntax, slots)
    if slots.late_error:
        raise validation(slots.late_error)
    templates, checks = tuple(slots.templates), tuple(slots.checks)
    return _Shape(statement, parameter_count, templates, checks, slots.fixed_pieces(), _count_words(text))


def _key(outline: Outline, fixed: tuple[int, ...], pieces: Sequence[str]) -> _ShapeKey:
    return outline, fixed, tuple(map(pieces.__getitem__, fixed))


def _copy_of(error: ApiError) -> ApiError:
    """Return a statement's error without its frames, which would keep a request in memory."""
    return ApiError(error.type, error.message, current_message=error.current_message, reason=error.reason)
