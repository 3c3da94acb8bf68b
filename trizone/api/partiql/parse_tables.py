"""Loads the LALR(1) tables that Lark has made of `grammar.lark`. Building them would take 0.1 s."""

from importlib.resources import files
from typing import Final

import msgspec


class Rule(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """One alternative of the grammar's rule `name`, which has `size` symbols."""

    name: str
    size: int
    node: str
    """The `data` of the tree that it makes, or "" if its children belong to the enclosing rule."""
    absent: tuple[int, ...]
    """For each optional child that it lacks, the number of symbols before that, in descending order."""


class State(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A state of the parser, which is reached by parsing `symbol`. The first state is the start."""

    symbol: str
    actions: dict[str, int]
    """By the next symbol, the number of the state to shift to, or `~number` of the rule to reduce by."""


class _Tables(msgspec.Struct, frozen=True):
    terminals: list[tuple[str, str]]
    rules: list[Rule]
    states: list[State]


_TABLES: Final = msgspec.json.decode(files(__package__).joinpath("parse_tables.json").read_bytes(), type=_Tables)
TERMINALS: Final = _TABLES.terminals
"""The name and the regular expression of each terminal, in the order to try them. Those to ignore have no name."""
RULES: Final = _TABLES.rules
STATES: Final = _TABLES.states
