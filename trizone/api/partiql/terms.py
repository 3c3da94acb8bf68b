"""Defines *terms*: parsed PartiQL expressions before their context makes them a path, a value or a condition.

`build.py` creates them. Each keeps a `token`, whose position error messages show.
"""

from typing import Literal

import msgspec

from trizone.api.partiql.tokens import Token
from trizone.dynamo.expressions import tree


class Attribute(msgspec.Struct, frozen=True):
    """A document path."""

    path: tree.Path
    token: Token


class Scalar(msgspec.Struct, frozen=True):
    """A string, number, boolean or null: its tag and content. A number's text is as written, with its sign.

    `start` is the offset of the token that spells it, without the sign, or -1 if no token does.
    """

    kind: str
    content: str | bool
    token: Token
    start: int = -1


class Placeholder(msgspec.Struct, frozen=True):
    """A `?`, with its number from 0."""

    index: int
    token: Token


class Collection(msgspec.Struct, frozen=True):
    """A list or a bag."""

    kind: Literal["list", "bag"]
    members: tuple[Term, ...]
    token: Token


class Tuple(msgspec.Struct, frozen=True):
    """What PartiQL calls a tuple, and DynamoDB a map."""

    members: tuple[tuple[str, Term], ...]
    token: Token


class FunctionCall(msgspec.Struct, frozen=True):
    """A function call with its name in lower case. The argument `*` counts as no argument."""

    name: str
    arguments: tuple[Term, ...]
    token: Token


class Sum(msgspec.Struct, frozen=True):
    """An arithmetic operation. Only `+` and `-` can be evaluated, so the others need no precedence.

    `unary` marks a sign before a term that is not a number. That term is then both `left` and `right`.
    """

    operator: Literal["+", "-", "*", "/", "%", "||"]
    left: Term
    right: Term
    token: Token
    unary: bool = False


class Test(msgspec.Struct, frozen=True):
    """A condition."""

    condition: tree.Condition
    token: Token


class MissingLiteral(msgspec.Struct, frozen=True):
    """The word MISSING."""

    token: Token


type Term = Attribute | Scalar | Placeholder | Collection | Tuple | FunctionCall | Sum | Test | MissingLiteral
