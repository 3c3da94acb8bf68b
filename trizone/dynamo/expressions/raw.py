"""The raw tree: what the parser read, with names and values still as they were written.

A path's steps are attribute names, placeholders (`#n`) and list indexes. Parentheses leave no trace.
"""

from typing import Literal

import msgspec

type Section = Literal["SET", "REMOVE", "ADD", "DELETE"]


class RawPath(msgspec.Struct, frozen=True):
    steps: tuple[str | int, ...]


class RawValue(msgspec.Struct, frozen=True):
    """A value placeholder, with its colon."""

    name: str


class RawCall(msgspec.Struct, frozen=True):
    """A function call; in a condition it may stand for an operand or for a condition."""

    name: str
    arguments: tuple[Operand, ...]


class RawArithmetic(msgspec.Struct, frozen=True):
    operator: Literal["+", "-"]
    left: Operand
    right: Operand


type Operand = RawPath | RawValue | RawCall | RawArithmetic


class RawLogical(msgspec.Struct, frozen=True):
    operator: Literal["AND", "OR"]
    left: Condition
    right: Condition


class RawNot(msgspec.Struct, frozen=True):
    condition: Condition


class RawCompare(msgspec.Struct, frozen=True):
    operator: Literal["=", "<>", "<", "<=", ">", ">="]
    left: Operand
    right: Operand


class RawBetween(msgspec.Struct, frozen=True):
    operand: Operand
    low: Operand
    high: Operand


class RawIn(msgspec.Struct, frozen=True):
    operand: Operand
    choices: tuple[Operand, ...]


type Condition = RawLogical | RawNot | RawCompare | RawBetween | RawIn | RawCall


class RawAction(msgspec.Struct, frozen=True):
    """One action of an update; `operand` is None for REMOVE."""

    section: Section
    path: RawPath
    operand: Operand | None


class RawUpdate(msgspec.Struct, frozen=True):
    """The actions in the order written, and the sections in the order written, with repetitions."""

    actions: tuple[RawAction, ...]
    sections: tuple[Section, ...]


type Projection = tuple[RawPath, ...]
