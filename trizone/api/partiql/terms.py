"""Defines *terms*: parsed PartiQL expressions before their context makes them a path, a value or a condition.

`build.py` creates them. Each keeps a `token`, whose position error messages show.
"""

from dataclasses import dataclass
from typing import Literal

from lark import Token

from trizone.dynamo.expressions import tree


@dataclass(frozen=True, slots=True)
class Attribute:
    """A document path."""

    path: tree.Path
    token: Token


@dataclass(frozen=True, slots=True)
class Scalar:
    """A string, number, boolean or null: its tag and content. A number's text is as written."""

    kind: str
    content: str | bool
    token: Token


@dataclass(frozen=True, slots=True)
class Placeholder:
    """A `?`, with its number from 0."""

    index: int
    token: Token


@dataclass(frozen=True, slots=True)
class Collection:
    """A list or a bag."""

    kind: Literal["list", "bag"]
    members: tuple[Term, ...]
    token: Token


@dataclass(frozen=True, slots=True)
class Tuple:
    """What PartiQL calls a tuple, and DynamoDB a map."""

    members: tuple[tuple[str, Term], ...]
    token: Token


@dataclass(frozen=True, slots=True)
class FunctionCall:
    """A function call with its name in lower case. The argument `*` counts as no argument."""

    name: str
    arguments: tuple[Term, ...]
    token: Token


@dataclass(frozen=True, slots=True)
class Sum:
    """An arithmetic operation. Only `+` and `-` can be evaluated, so the others need no precedence.

    `unary` marks a sign before a term that is not a number. That term is then both `left` and `right`.
    """

    operator: Literal["+", "-", "*", "/", "%", "||"]
    left: Term
    right: Term
    token: Token
    unary: bool = False


@dataclass(frozen=True, slots=True)
class Test:
    """A condition."""

    condition: tree.Condition
    token: Token


@dataclass(frozen=True, slots=True)
class MissingLiteral:
    """The word MISSING."""

    token: Token


type Term = Attribute | Scalar | Placeholder | Collection | Tuple | FunctionCall | Sum | Test | MissingLiteral
