"""Cuts the literals out of a PartiQL statement without parsing it, so that statements can share one parse.

A *piece* is a string, a number, TRUE or FALSE. Quoted names, comments and Ion literals are pieces too, since they may
contain what looks like one. The *outline* is the remaining text with the kind of each piece. Statements of one outline
have the same tokens but for their pieces. Only a parse tells which pieces are values, and which are map keys.
"""

import re
from itertools import accumulate
from operator import itemgetter
from typing import Final

type Outline = tuple[str, ...]

# These match as the terminals of `grammar.lark` do. A comment without an end takes the rest, which avoids a search for
# the end of each. The first line only lets the search skip other characters faster.
_PIECE: Final = re.compile(
    r"""
    (?= ['"`/\-0-9.tTfF] )
    ( '[^']*+ (?: ''[^']*+ )*+ '
    | "[^"]*+ (?: ""[^"]*+ )*+ "
    | `[^`]*+`
    | --[^\r\n]*+
    | /\* .*? (?: \*/ | \Z )
    | (?<! [\w$] ) (?: [0-9]+ (?: \.[0-9]* )? | \.[0-9]+ ) (?: [eE][+-]?[0-9]+ )?
    | (?<! [\w$] ) (?i: true | false ) (?! [\w$] )
    )
    """,
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_KINDS: Final = str.maketrans("123456789.TfF", "0000000000ttt")
"""Maps the first character of a piece to one that all pieces of its kind share."""
_first: Final = itemgetter(0)


def cut(text: str) -> tuple[Outline, list[str]]:
    """Return the statement's outline and its pieces."""
    parts = _PIECE.split(text)
    pieces = parts[1::2]
    kinds = "".join(map(_first, pieces)).translate(_KINDS)
    return (kinds, *parts[::2]), pieces


def piece_starts(text: str) -> list[int]:
    """Return the offset of each piece."""
    ends = list(accumulate(map(len, _PIECE.split(text))))
    return ends[:-1:2]
