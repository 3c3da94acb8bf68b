"""Translates the syntax errors of the parser in `lalr.py` into DynamoDB's PartiQL error messages.

DynamoDB's parser distinguishes a few kinds of error. The kind follows from the unexpected token, the previous token and
the expected tokens. Messages: the Parity Suite, AWS's fidelity tests, and the
measurements that other servers of the API note in their parsers.

A token's *kind* is the name of its terminal in the grammar. The helpers share these arguments:

    kind      the kind of the unexpected token
    before    the kinds of the last two symbols that were parsed
    accepted  the kinds that the parser would have accepted
    kinds     the kinds of all tokens of the statement
"""

from trizone.api.partiql.lalr import END, Tree, UnexpectedTokenError
from trizone.api.partiql.tokens import malformed
from trizone.dynamo.errors import ApiError, validation

_BRACKETS = {
    "_CLOSE": "RIGHT_PAREN",
    "_CLOSE_LIST": "RIGHT_BRACKET",
    "_CLOSE_TUPLE": "RIGHT_CURLY",
    "_CLOSE_BAG": "RIGHT_DOUBLE_ANGLE_BRACKET",
}
_INFIX = frozenset({"_AND", "_OR", "COMPARATOR", "EQUAL", "SIGN", "DIVISION", "_IN", "_LIKE"})
_OPERATORS = _INFIX | {"_IS", "_BETWEEN", "_STAR"}
_NO_KEYWORDS = frozenset(
    [
        "NAME",
        "QUOTED",
        "STRING",
        "NUMBER",
        "PARAMETER",
        "ION",
        "_COMMA",
        "_DOT",
        "_COLON",
        "_SEMICOLON",
        "_OPEN",
        "_CLOSE",
        "OPEN_LIST",
        "_CLOSE_LIST",
        "OPEN_TUPLE",
        "_CLOSE_TUPLE",
        "OPEN_BAG",
        "_CLOSE_BAG",
    ]
)
"""The kinds of names, literals and punctuation."""
_JOINS = frozenset({",", "join", "inner", "left", "right", "full", "cross"})
_CLAUSES = {"group": "GROUP BY", "having": "HAVING", "offset": "OFFSET"}
_ONE_TABLE = "Only select from a single table or index is supported."
_EXPRESSIONS = {
    **dict.fromkeys(("string", "number", "truth", "null"), "Lit"),
    "missing": "Missing",
    "parameter": "Parameter",
    "sequence": "List",
    "record": "Struct",
    "bag": "Bag",
    "of_type": "IsType",
    "path": "Path",
}


def fault_at(found: UnexpectedTokenError, kinds: list[str]) -> ApiError:
    """Return the error for an unexpected token. `kinds` has the kinds of all tokens of the statement."""
    before = found.symbols_before()
    accepted = found.accepted()
    if unsupported := _unsupported(found, before, accepted, kinds):
        return validation(unsupported)
    return malformed(
        _expected(found.kind, before, accepted, kinds)
        or _unfinished(before, accepted, kinds)
        or _detail(found.kind, before, accepted)
    )


def unsupported_expression(expression: Tree) -> ApiError:
    """Return the error for an expression in place of a statement."""
    name = "Id" if expression.data == "path" and len(expression.children) == 1 else _EXPRESSIONS.get(expression.data)
    return validation(
        f"Unsupported operation: {name}" if name else "EXISTS can only be used in ExecuteTransaction write requests."
    )


def _unsupported(found: UnexpectedTokenError, before: list[str], accepted: set[str], kinds: list[str]) -> str:
    """Return the message for PartiQL that DynamoDB can parse but does not run, or ""."""
    word = found.text.lower()
    if not before:
        return _ONE_TABLE if found.kind in ("_SET", "_REMOVE") and len(kinds) > 1 else ""
    if kinds[0] != "_SELECT" or before[-1] == "_SEMICOLON":
        return ""
    if word == "distinct" and before == ["_SELECT"]:
        return "Unsupported token in expression: DISTINCT"
    if word in _JOINS and "_WHERE" in accepted:  # directly after the table's name
        return _ONE_TABLE
    return f"Unsupported clause: {_CLAUSES[word]}" if word in _CLAUSES and END in accepted else ""


def _expected(kind: str, before: list[str], accepted: set[str], kinds: list[str]) -> str:
    """Return the message for a construct that lacks its next part, or ""."""
    if kind == "_FROM" and before == ["_SELECT"]:
        return "Expected identifier or an expression but found unexpected keyword 'from' in a select list."
    if accepted == {"_COLON"}:
        return "Expected COLON"
    if "_AND" in accepted and "_OR" not in accepted:  # only the lower bound of BETWEEN
        return "Expected AND keyword"
    if "EQUAL" in accepted and "COMPARATOR" not in accepted:  # only the target of SET
        return "Expected '='"
    last_two = [each for each in kinds if each in ("_BETWEEN", "_AND")][-2:]
    if kind == END and before[-1:] == ["_AND"] and last_two == ["_BETWEEN", "_AND"]:
        return "Expected expression after AND"
    return ""


def _unfinished(before: list[str], accepted: set[str], kinds: list[str]) -> str:
    """Return the message for a complete expression that is followed by the wrong token, or ""."""
    if not before:  # a misspelled first word is read as a name
        is_name = len(kinds) > 1 and kinds[0] == "NAME" and kinds[1] not in _OPERATORS
        return "Unexpected token after expression" if is_name else ""
    if before[-1] == "_SEMICOLON":
        return "Unexpected token after semicolon. (Only one query is allowed.)"
    if "_FROM" in accepted and before[-1] != "_DELETE":
        return "Expected FROM after SELECT list"
    if "STRING" in accepted:  # a term may follow, so the expression is not complete
        return ""
    return next((f"Expected {name}" for kind, name in _BRACKETS.items() if kind in accepted), "")


def _detail(kind: str, before: list[str], accepted: set[str]) -> str:
    """Return the message for an unexpected token that no more specific rule explains."""
    last = before[-1] if before else ""
    if not before or ("_SET" in accepted and END not in accepted):  # no verb, or an update without SET or REMOVE
        return "Expected data manipulation"
    if last == "_DOT":
        return "Invalid path dot component"
    if before == ["_DELETE", "_FROM"] or last in ("_UPDATE", "_INTO"):
        return "Expected identifier for simple path"
    if last == "_IS":
        return "Expected type name"
    if "STRING" in accepted and "PARAMETER" in accepted:  # a term was expected
        return _no_term(kind, last)
    if kind == END and END not in accepted:
        return "Unexpected term"
    if END in accepted or accepted == {"_VALUE"} or kind in _NO_KEYWORDS:
        return "Unexpected token after expression"
    return "Unexpected keyword"


def _no_term(kind: str, last: str) -> str:
    """Describe the token found where a term was expected."""
    if kind in _OPERATORS:
        return "Unexpected operator"
    if kind == END or kind in _NO_KEYWORDS:
        return "Missing right-hand side expression of infix operator" if last in _INFIX else "Unexpected term"
    return "Unexpected keyword"
