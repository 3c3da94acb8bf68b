"""Defines DynamoDB's subset of PartiQL as a grammar for Lark's LALR parser, and parses text into a syntax tree.

Reading is iterative however deep a statement nests: `read` gives a tree for `build` to walk without recursion.
"""

from collections.abc import Iterator
from functools import cache
from itertools import islice
from typing import cast

from lark import Lark, Token, Tree
from lark.exceptions import UnexpectedCharacters, UnexpectedToken

from trizone.api.partiql.faults import fault_at, malformed, unsupported_expression
from trizone.api.partiql.words import FUNCTIONS, KEYWORDS, RESERVED
from trizone.dynamo.errors import ApiError, validation

NESTING_MAX = 100
"""The nesting limit for brackets of all kinds: three times that of a value."""

_GRAMMAR = r"""
start: (select | insert | update | delete | exists) _SEMICOLON?

select: _SELECT (everything | projection) _FROM source [alias] [where] [order] [limit]
insert: _INSERT _INTO source _VALUE _sum [returning]
update: _UPDATE source [alias] changes [where] [returning]
      | _FROM source [alias] [where] changes [returning] -> update_from
delete: _DELETE _FROM source [alias] [where] [returning]
exists: EXISTS _OPEN select _CLOSE

everything: _STAR
projection: projected (_COMMA projected)*
projected: _sum [alias]
source: name (_DOT name)*
alias: _AS? name
where: _WHERE _condition
?limit: _LIMIT _sum
order: _ORDER _BY order_key (_COMMA order_key)*
order_key: _sum [DIRECTION] (_NULLS _END_OF_ORDER)?
returning: _RETURNING EXTENT AGE _STAR

changes: _change+
_change: _SET assignment (_COMMA assignment)* | _REMOVE removal (_COMMA removal)*
assignment: path EQUAL _sum
removal: path

_condition: _conjunction | either
either: _condition _OR _conjunction
_conjunction: _negation | both
both: _conjunction _AND _negation
_negation: _comparison | negated
negated: _NOT _negation
_comparison: _sum | compare | between | not_between | among | not_among | of_type | not_of_type | like
like: _sum _NOT? _LIKE _sum (_ESCAPE _sum)?
compare: _sum (COMPARATOR | EQUAL) _sum
between: _sum _BETWEEN _sum _AND _sum
not_between: _sum _NOT _BETWEEN _sum _AND _sum
among: _sum _IN _sum
not_among: _sum _NOT _IN _sum
of_type: _sum _IS type
not_of_type: _sum _IS _NOT type
type: _type_word _type_word?
_type_word: NAME | RESERVED | FUNCTION | NULL | MISSING

_sum: _signed | arithmetic | product
arithmetic: _sum (SIGN | DIVISION) _signed
product: _sum _STAR _signed
_signed: _primary | signed
signed: SIGN _signed
_primary: string | number | truth | null | missing | parameter | ion | sequence | bag | record | path | call
        | _OPEN _condition _CLOSE

string: STRING
number: NUMBER
truth: TRUE | FALSE
null: NULL
missing: MISSING
parameter: PARAMETER
ion: ION
sequence: OPEN_LIST [_sum (_COMMA _sum)*] _CLOSE_LIST
    | _OPEN _condition (_COMMA _condition)+ _CLOSE
bag: OPEN_BAG [_sum (_COMMA _sum)*] _CLOSE_BAG
record: OPEN_TUPLE [pair (_COMMA pair)*] _CLOSE_TUPLE
pair: STRING _COLON _sum

path: name _step*
_step: _DOT name | OPEN_LIST (index | key | no_step) _CLOSE_LIST
index: [SIGN] NUMBER
key: STRING | NAME | QUOTED
no_step: PARAMETER | TRUE | FALSE | NULL
name: NAME | QUOTED
call: (NAME | FUNCTION | EXISTS) _OPEN [everything | _condition (_COMMA _condition)*] _CLOSE

STRING: /'(?:[^']|'')*'/
QUOTED: /"(?:[^"]|"")*"/
NUMBER: /(?:[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][+-]?[0-9]+)?/
NAME: /[A-Za-z_$][A-Za-z0-9_$]*/
ION: /`[^`]*`/
PARAMETER: "?"
COMPARATOR: "<=" | ">=" | "<>" | "!=" | "<" | ">"
EQUAL: "="
SIGN: "+" | "-"
DIVISION: /\/(?!\*)|%|\|\|/
_STAR: "*"
_COMMA: ","
_DOT: "."
_COLON: ":"
_SEMICOLON: ";"
_OPEN: "("
_CLOSE: ")"
OPEN_LIST: "["
_CLOSE_LIST: "]"
OPEN_TUPLE: "{"
_CLOSE_TUPLE: "}"
OPEN_BAG.1: "<<"
_CLOSE_BAG.1: ">>"
COMMENT.2: /--[^\r\n]*/ | /\/\*(?:[^*]|\*(?!\/))*\*\//

%ignore /[ \t\r\n\f\x0b]+/
%ignore COMMENT
"""

_VERBS = frozenset({"_SELECT", "_INSERT", "_UPDATE", "_DELETE", "_FROM", "EXISTS"})
_OPENING = frozenset({"_OPEN", "OPEN_LIST", "OPEN_TUPLE", "OPEN_BAG"})
_CLOSING = frozenset({"_CLOSE", "_CLOSE_LIST", "_CLOSE_TUPLE", "_CLOSE_BAG"})


class _Words:
    """The post-lexer, which recognises keywords case-insensitively and limits the depth of brackets."""

    always_accept = ()

    def process(self, tokens: Iterator[Token]) -> Iterator[Token]:
        depth = 0
        number_end = None
        for token in tokens:
            kind = token.type
            if kind == "NUMBER":
                number_end = token.end_pos
            elif kind == "NAME":
                if token.start_pos == number_end and token[0] in "eE":  # an exponent without digits
                    raise malformed()
                token.type = _terminal(token.lower())
            elif kind in _OPENING:
                depth += 1
                if depth > NESTING_MAX:
                    raise malformed(f"Brackets are nested more than {NESTING_MAX} deep")
            elif kind in _CLOSING:
                depth -= 1
            yield token


def _terminal(word: str) -> str:
    """Return the grammar's terminal for a word in lower case."""
    terminal = KEYWORDS.get(word)
    if terminal is not None:
        return terminal
    if word in FUNCTIONS:
        return "FUNCTION"
    return "RESERVED" if word in RESERVED else "NAME"


@cache
def _parser() -> Lark:
    """Return the parser. Building it is slow, so it is cached."""
    declared = " ".join(sorted({*KEYWORDS.values(), "FUNCTION", "RESERVED"}))
    return Lark(
        f"{_GRAMMAR}\n%declare {declared}",
        parser="lalr",
        lexer="basic",
        postlex=_Words(),
        maybe_placeholders=True,
        propagate_positions=False,
    )


def read(text: str) -> Tree[Token]:
    """Parse a statement, and return its syntax tree. Raises ValidationException with DynamoDB's text."""
    try:
        return _parser().parse(text)
    except UnexpectedToken as found:
        kinds = _kinds(text)
        raise _table_drop(text) or _bare_expression(text, kinds) or fault_at(found, kinds) from None
    except UnexpectedCharacters:
        raise malformed() from None


def _table_drop(text: str) -> ApiError | None:
    """Return the error for a DROP TABLE, which DynamoDB parses but does not run, or None for any other text."""
    match [token.lower() for token in islice(_parser().lex(text), 5) if token.type != "_SEMICOLON"]:
        case ["drop", "table", _]:
            return validation("Unsupported operation: DropTable")
    return None


def _bare_expression(text: str, kinds: list[str]) -> ApiError | None:
    """Return the error for a text that is an expression instead of a statement, or None for any other text."""
    if not kinds or kinds[0] in _VERBS:
        return None
    try:
        # The grammar starts only at statements, so try the text as the WHERE clause of a dummy one.
        select = _parser().parse(f"SELECT * FROM t WHERE {text}").children[0]
    except UnexpectedToken:
        return None
    *_, where, order, limit = cast("Tree[Token]", select).children
    if order or limit:
        return None
    expression = cast("Tree[Token]", where).children[0]
    return unsupported_expression(cast("Tree[Token]", expression))


def _kinds(text: str) -> list[str]:
    """Return the terminals of all tokens. Raises for a lexical error, which DynamoDB reports before a syntax error."""
    try:
        return [token.type for token in _parser().lex(text)]
    except UnexpectedCharacters:
        raise malformed() from None
