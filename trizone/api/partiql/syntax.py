"""Reads the text of a PartiQL statement into a syntax tree of `grammar.lark`, or raises DynamoDB's error for it."""

from collections.abc import Sequence
from typing import Final, cast

from trizone.api.partiql.faults import fault_at, unsupported_expression
from trizone.api.partiql.lalr import Tree, UnexpectedTokenError, syntax_tree
from trizone.api.partiql.tokens import Token, tokens_of
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.errors import ApiError, validation

_VERBS: Final = frozenset({"_SELECT", "_INSERT", "_UPDATE", "_DELETE", "_FROM", "EXISTS"})


def read(text: str) -> Steps[Tree]:
    """Return the statement's syntax tree. Raises ValidationException, for a lexical error first as DynamoDB does."""
    tokens = tokens_of(text)
    yield
    try:
        return (yield from syntax_tree(tokens))
    except UnexpectedTokenError as found:
        fault = fault_at(found, [token.type for token in tokens])
    raise _table_drop(tokens) or (yield from _bare_expression(tokens)) or fault


def _table_drop(tokens: Sequence[Token]) -> ApiError | None:
    """Return the error for a DROP TABLE, which DynamoDB parses but does not run, or None for any other text."""
    match [token.lower() for token in tokens[:5] if token.type != "_SEMICOLON"]:
        case ["drop", "table", _]:
            return validation("Unsupported operation: DropTable")
    return None


def _bare_expression(tokens: Sequence[Token]) -> Steps[ApiError | None]:
    """Return the error for a text that is an expression instead of a statement, or None for any other text."""
    if not tokens or tokens[0].type in _VERBS:
        return None
    try:
        # The grammar starts only at statements, so try the text as the WHERE clause of a dummy one.
        dummy = yield from syntax_tree([*tokens_of("SELECT * FROM t WHERE"), *tokens])
    except UnexpectedTokenError:
        return None
    *_, where, order, limit = cast(Tree, dummy.children[0]).children
    if order or limit:
        return None
    return unsupported_expression(cast(Tree, cast(Tree, where).children[0]))
