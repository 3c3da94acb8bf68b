"""Splits a PartiQL statement into tokens, by the terminals of `grammar.lark` and the keywords of `words.py`."""

import re
from typing import Final

from trizone.api.partiql.parse_tables import TERMINALS
from trizone.api.partiql.words import FUNCTIONS, KEYWORDS, RESERVED
from trizone.dynamo.errors import ApiError, validation

NESTING_MAX: Final = 100
"""The nesting limit for brackets of all kinds: three times that of a value."""

_NOT_WELL_FORMED: Final = "Statement wasn't well formed, can't be processed: "
_STRAY: Final = "stray character"
_TOKEN: Final = re.compile("|".join(f"({pattern})" for _, pattern in TERMINALS) + "|(?s:(.))")
_TYPE_OF_GROUP: Final = ("", *(name for name, _ in TERMINALS), _STRAY)
_TYPE_OF_WORD: Final = dict.fromkeys(RESERVED, "RESERVED") | dict.fromkeys(FUNCTIONS, "FUNCTION") | KEYWORDS
_OPENING: Final = frozenset({"_OPEN", "OPEN_LIST", "OPEN_TUPLE", "OPEN_BAG"})
_CLOSING: Final = frozenset({"_CLOSE", "_CLOSE_LIST", "_CLOSE_TUPLE", "_CLOSE_BAG"})


class Token(str):
    """The text of a token. `type` is the name of its terminal, and `start` its offset in the `statement`."""

    __slots__ = ("start", "statement", "type")

    type: str
    start: int
    statement: str


def tokens_of(text: str) -> list[Token]:
    """Return the tokens without spaces and comments. Raises ValidationException."""
    tokens: list[Token] = []
    depth = 0
    number_end = -1
    for found in _TOKEN.finditer(text):
        kind = _TYPE_OF_GROUP[found.lastindex or 0]
        if not kind:
            continue
        token = Token(found[0])
        token.start = found.start()
        token.statement = text
        if kind == "NUMBER":
            number_end = found.end()
        elif kind == "NAME":
            if token.start == number_end and token[0] in "eE":  # an exponent without digits
                raise malformed()
            kind = _TYPE_OF_WORD.get(token.lower(), kind)
        elif kind in _OPENING:
            depth += 1
            if depth > NESTING_MAX:
                raise malformed(f"Brackets are nested more than {NESTING_MAX} deep")
        elif kind in _CLOSING:
            depth -= 1
        elif kind == _STRAY:
            raise malformed()
        token.type = kind
        tokens.append(token)
    return tokens


def token_position(token: Token) -> str:
    """Return a token's position in DynamoDB's format: `line:column:length`, counted from 1."""
    line = token.statement.count("\n", 0, token.start) + 1
    column = token.start - token.statement.rfind("\n", 0, token.start)
    return f"{line}:{column}:{len(token)}"


def unquoted(text: str) -> str:
    """Return a string or name without its quotes. A doubled quote inside stands for one."""
    quote = text[0]
    if quote in "'\"":
        return text[1:-1].replace(quote * 2, quote)
    return str(text)


def malformed(detail: str = "") -> ApiError:
    """Return the error for a syntax error. As on DynamoDB, its message ends with a colon if there is no detail."""
    return validation(_NOT_WELL_FORMED + detail)
