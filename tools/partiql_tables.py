#!/usr/bin/env python3
"""Compiles the grammar of PartiQL with Lark, and writes the tables that trizone/api/partiql/parse_tables.py describes.

tools/partiql_tables.py [FILE]      FILE: write to this file instead
"""

import json
import sys
from pathlib import Path
from typing import Any

from lark import Lark
from lark.grammar import Rule
from lark.lexer import BasicLexer
from lark.parsers.lalr_analysis import Shift

from trizone.api.partiql.words import KEYWORDS

FOLDER = Path(__file__).resolve().parents[1] / "trizone" / "api" / "partiql"
NOTICE = "Made by tools/partiql_tables.py from grammar.lark: change that, then `make generated`."


def lark_parser(**options: Any) -> Lark:
    """Return Lark's own parser for the grammar."""
    grammar = (FOLDER / "grammar.lark").read_text(encoding="utf-8")
    declared = " ".join(sorted({*KEYWORDS.values(), "FUNCTION", "RESERVED"}))
    return Lark(f"{grammar}\n%declare {declared}", parser="lalr", lexer="basic", maybe_placeholders=True, **options)


def tables() -> dict[str, list[Any]]:
    """Return the terminals in the order in which they are tried, the rules and the states."""
    parser = lark_parser()
    terminals = [
        ["" if each.name in parser.ignore_tokens else each.name, each.pattern.to_regexp()]
        for each in BasicLexer(parser.lexer_conf).terminals
    ]
    rules = sorted(parser.rules, key=str)
    table = parser.parse_interactive("").parser_state.parse_conf.parse_table
    return {"terminals": terminals, "rules": list(map(_rule, rules)), "states": _states(table, rules)}


def _rule(rule: Rule) -> list[Any]:
    """Return the fields of a `parse_tables.Rule`."""
    name = str(rule.origin.name)
    # Lark inlines a rule with `?` if it has one child, and the only such rule always has.
    node = "" if name.startswith("_") or rule.options.expand1 else str(rule.alias or name)
    absent = []
    position = 0
    for is_absent in rule.options.empty_indices:
        if is_absent:
            absent.append(position)
        else:
            position += 1
    return [name, len(rule.expansion), node, absent[::-1]]


def _states(table: Any, rules: list[Rule]) -> list[list[Any]]:
    """Return the fields of each `parse_tables.State`. They are numbered anew, as Lark's numbers vary."""
    reached = [(table.start_states["start"], "")]
    numbers = {table.start_states["start"]: 0}
    reductions = {rule: ~number for number, rule in enumerate(rules)}
    states = []
    for state, last_symbol in reached:
        actions = {}
        for symbol, (action, target) in sorted(table.states[state].items()):
            if action is Shift and target not in numbers:
                numbers[target] = len(reached)
                reached.append((target, symbol))
            actions[symbol] = numbers[target] if action is Shift else reductions[target]
        states.append([last_symbol, actions])
    return states


def as_json(lists: dict[str, list[Any]]) -> str:
    """Return a JSON object with one line for each element of its lists."""
    members = [f'"notice":{json.dumps(NOTICE)}']
    for name, elements in lists.items():
        lines = ",\n".join(json.dumps(each, separators=(",", ":")) for each in elements)
        members.append(f'"{name}":[\n{lines}\n]')
    return "{\n" + ",\n".join(members) + "\n}\n"


if __name__ == "__main__":
    target = Path(sys.argv[1]) if len(sys.argv) > 1 else FOLDER / "parse_tables.json"
    target.write_text(as_json(tables()), encoding="utf-8")
