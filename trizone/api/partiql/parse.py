"""Parses PartiQL statements, and caches everything that does not depend on the parameters.

A parsed statement refers to its values by numbered *slots*. Each slot has a *template*, from which `Parsed.fill` makes
its value for one request.
"""

import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Any

import msgspec

from trizone.api.partiql.build import build
from trizone.api.partiql.grammar import read
from trizone.api.partiql.slots import Slots
from trizone.api.partiql.statements import Statement
from trizone.api.partiql.values import Template, fill
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import types
from trizone.dynamo.values import AttributeValue, canonical_item

CACHED_STATEMENTS_MAX = 1024
CACHED_TEXT_SIZE_MAX = 2048
"""Cache limits: the number of statements and their length. A full cache takes some tens of megabytes."""


WORDS_MAX = 4_096
"""Tokens per statement. Parsing takes about 15 µs per token and blocks the event loop."""
WORDS_TOGETHER_MAX = 16_384
"""Tokens in all distinct statements of a request."""
LONG_STATEMENTS_MAX = 8
"""The size of the cache of long statements, which saves parsing them for both authorization and planning."""

_WORD = re.compile(r"""'[^']*(?:''[^']*)*'|"[^"]*(?:""[^"]*)*"|\w+|[^\w\s]""")


class Parsed(msgspec.Struct, frozen=True, eq=False):
    """A statement, without the values of its parameters. Compared by identity."""

    statement: Statement
    parameter_count: int
    templates: tuple[Template, ...]
    checks: tuple[types.Check, ...]

    def fill(self, parameters: Sequence[Any] | None) -> list[AttributeValue]:
        """Return the canonical values of the slots, given the request's parameters as decoded from JSON.

        Raises ValidationException, or SerializationException for parameters that are no attribute values.
        """
        # Wrap each parameter in a dummy item, because `canonical_item` has a fast path in C for canonical values.
        given = [canonical_item({"?": parameter})["?"] for parameter in parameters or ()]
        if len(given) != self.parameter_count:
            raise validation("Number of parameters in request and statement don't match.")
        values = [fill(template, given) for template in self.templates]
        for check in self.checks:
            fault = check(values)
            if fault is not None:
                raise validation(fault)
        return values


def parse(text: str) -> Parsed:
    """Parse a statement. Raises ValidationException with DynamoDB's message."""
    return _cached(text) if len(text) <= CACHED_TEXT_SIZE_MAX else _cached_long(text)


def check_total_tokens(texts: Iterable[str]) -> None:
    """Check that a request's statements together stay within the token limit. Raises ValidationException."""
    room = WORDS_TOGETHER_MAX
    for text in set(texts):
        room -= _words(text)
        if room < 0:
            raise validation(
                f"The statements of a request have more than {WORDS_TOGETHER_MAX} words and signs together"
            )


def _words(text: str) -> int:
    """Return an upper bound on the number of tokens. A quoted string counts as one."""
    return len(_WORD.findall(text))


def _parse(text: str) -> Parsed:
    if len(text) > WORDS_MAX and _words(text) > WORDS_MAX:
        raise validation(f"The statement has more than {WORDS_MAX} words and signs")
    slots = Slots()
    statement, parameter_count = build(read(text), slots)
    if slots.late_error:
        raise validation(slots.late_error)
    return Parsed(statement, parameter_count, tuple(slots.templates), tuple(slots.checks))


_cached = lru_cache(maxsize=CACHED_STATEMENTS_MAX)(_parse)
_cached_long = lru_cache(maxsize=LONG_STATEMENTS_MAX)(_parse)
