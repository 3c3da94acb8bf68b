"""The raw tree: what the parser read, with names and values still as they were written.

A path's steps are attribute names, placeholders (`#n`) and list indexes. Parentheses leave no trace.
"""

from __future__ import annotations

from typing import Literal, TypeAlias

import msgspec

Section: TypeAlias = Literal["SET", "REMOVE", "ADD", "DELETE"]


class Path(msgspec.Struct, frozen=True):
    steps: tuple[str | int, ...]


class Value(msgspec.Struct, frozen=True):
    """A value placeholder, with its colon."""

    name: str


class Call(msgspec.Struct, frozen=True):
    """A function call; in a condition it may stand for an operand or for a condition."""

    name: str
    arguments: tuple[Operand, ...]


class Arithmetic(msgspec.Struct, frozen=True):
    operator: Literal["+", "-"]
    left: Operand
    right: Operand


Operand: TypeAlias = Path | Value | Call | Arithmetic


class Logical(msgspec.Struct, frozen=True):
    operator: Literal["AND", "OR"]
    left: Condition
    right: Condition


class Not(msgspec.Struct, frozen=True):
    condition: Condition


class Compare(msgspec.Struct, frozen=True):
    operator: Literal["=", "<>", "<", "<=", ">", ">="]
    left: Operand
    right: Operand


class Between(msgspec.Struct, frozen=True):
    operand: Operand
    low: Operand
    high: Operand


class In(msgspec.Struct, frozen=True):
    operand: Operand
    choices: tuple[Operand, ...]


Condition: TypeAlias = Logical | Not | Compare | Between | In | Call


class Action(msgspec.Struct, frozen=True):
    """One action of an update; `operand` is None for REMOVE."""

    section: Section
    path: Path
    operand: Operand | None


class Update(msgspec.Struct, frozen=True):
    """The actions in the order written, and the sections in the order written, with repetitions."""

    actions: tuple[Action, ...]
    sections: tuple[Section, ...]


Projection: TypeAlias = tuple[Path, ...]
