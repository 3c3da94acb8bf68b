"""Strategies for expressions, and the text of raw trees."""

from collections.abc import Callable
from typing import Any

from hypothesis import strategies as st

from trizone.dynamo.expressions import raw

NAMES = ("#n", "#o")
VALUES = (":any", ":list", ":number", ":set")
COMPARATORS = ("=", "<>", "<", "<=", ">", ">=")

_TOKENS = (
    *(
        "a",
        "b.c",
        "l[0]",
        "#n",
        ":number",
        "(",
        ")",
        ",",
        ".",
        "[",
        "]",
        "+",
        "-",
        "=",
        "<>",
        "<",
        "<=",
        "!",
        "_",
        "#",
        ":",
    ),
    *(
        "AND",
        "or",
        "NOT",
        "between",
        "IN",
        "SET",
        "remove",
        "ADD",
        "DELETE",
        "size(",
        "contains(",
        "0",
        "17",
        "\n",
        "é",
    ),
)

arbitrary_texts: st.SearchStrategy[str] = st.one_of(
    st.text(max_size=60), st.lists(st.sampled_from(_TOKENS), max_size=20).map(" ".join)
)
"""Texts that are rarely expressions, but often look like them."""

_steps: st.SearchStrategy[str | int] = st.sampled_from(["a", "b", *NAMES]) | st.integers(0, 3)
paths: st.SearchStrategy[raw.RawPath] = st.builds(
    lambda head, rest: raw.RawPath((head, *rest)),
    st.sampled_from(["a", "b", "c", *NAMES]),
    st.lists(_steps, max_size=3),
)
raw_values: st.SearchStrategy[raw.RawValue] = st.builds(raw.RawValue, st.sampled_from(VALUES))


def _call(name: str, *arguments: st.SearchStrategy[Any]) -> st.SearchStrategy[raw.RawCall]:
    return st.builds(lambda *given: raw.RawCall(name, given), *arguments)


operands: st.SearchStrategy[raw.Operand] = paths | raw_values | _call("size", paths)

_terms: st.SearchStrategy[raw.Condition] = st.one_of(
    st.builds(raw.RawCompare, st.sampled_from(COMPARATORS), operands, operands),
    st.builds(raw.RawBetween, operands, operands, operands),
    st.builds(raw.RawIn, operands, st.lists(operands, min_size=1, max_size=4).map(tuple)),
    _call("attribute_exists", paths),
    _call("attribute_not_exists", paths),
    _call("attribute_type", paths, raw_values),
    _call("begins_with", operands, operands),
    _call("contains", operands, operands),
)


def _joined(conditions: st.SearchStrategy[raw.Condition]) -> st.SearchStrategy[raw.Condition]:
    return st.builds(raw.RawNot, conditions) | st.builds(
        raw.RawLogical, st.sampled_from(["AND", "OR"]), conditions, conditions
    )


raw_conditions: st.SearchStrategy[raw.Condition] = st.recursive(_terms, _joined, max_leaves=8)

_number = st.just(raw.RawValue(":number"))
_list = st.just(raw.RawValue(":list"))
_set = st.just(raw.RawValue(":set"))
_numeric: st.SearchStrategy[raw.Operand] = _number | _call("if_not_exists", paths, _number) | paths
_lists: st.SearchStrategy[raw.Operand] = st.recursive(
    _list, lambda inner: _call("if_not_exists", paths, inner), max_leaves=4
)
_assignable: st.SearchStrategy[raw.Operand] = st.one_of(
    raw_values,
    paths,
    _call("if_not_exists", paths, raw_values),
    _lists,
    _call("list_append", _lists, _lists),
    st.builds(raw.RawArithmetic, st.sampled_from(["+", "-"]), _numeric, _numeric),
)
_OPERANDS: dict[raw.Section, st.SearchStrategy[Any]] = {
    "SET": _assignable,
    "REMOVE": st.none(),
    "ADD": _number | _set,
    "DELETE": _set,
}


@st.composite
def raw_updates(draw: Callable[..., Any]) -> raw.RawUpdate:
    """Updates whose sections are all different; paths seldom overlap, as most begin with different names."""
    sections = draw(st.lists(st.sampled_from(sorted(_OPERANDS)), min_size=1, max_size=3, unique=True))
    actions = []
    for section in sections:
        for _ in range(draw(st.integers(1, 2))):
            head = draw(st.sampled_from("abcdef"))
            tail = draw(st.lists(_steps, max_size=2) if draw(st.booleans()) else st.just([]))
            actions.append(raw.RawAction(section, raw.RawPath((head, *tail)), draw(_OPERANDS[section])))
    return raw.RawUpdate(tuple(actions), tuple(sections))


# --- printing ---


def condition_text(node: raw.Condition) -> str:
    """A text that reads as this tree: every condition within another stands in brackets."""
    match node:
        case raw.RawLogical(operator, left, right):
            return f"{_bracketed(left)} {operator} {_bracketed(right)}"
        case raw.RawNot(condition):
            return f"NOT {_bracketed(condition)}"
        case raw.RawCompare(operator, first, second):
            return f"{operand_text(first)} {operator} {operand_text(second)}"
        case raw.RawBetween(operand, low, high):
            return f"{operand_text(operand)} BETWEEN {operand_text(low)} AND {operand_text(high)}"
        case raw.RawIn(operand, choices):
            return f"{operand_text(operand)} IN ({', '.join(map(operand_text, choices))})"
        case raw.RawCall():
            return operand_text(node)


def _bracketed(node: raw.Condition) -> str:
    return f"({condition_text(node)})"


def operand_text(operand: raw.Operand) -> str:
    match operand:
        case raw.RawPath(steps):
            return path_text(steps)
        case raw.RawValue(name):
            return name
        case raw.RawCall(name, arguments):
            return f"{name}({', '.join(map(operand_text, arguments))})"
        case raw.RawArithmetic(operator, left, right):
            return f"{operand_text(left)} {operator} {operand_text(right)}"


def path_text(steps: tuple[str | int, ...]) -> str:
    return "".join([f"[{step}]" if isinstance(step, int) else f".{step}" for step in steps]).removeprefix(".")


def update_text(update: raw.RawUpdate) -> str:
    parts = []
    for section in update.sections:
        actions = [_action_text(action) for action in update.actions if action.section == section]
        parts.append(f"{section} {', '.join(actions)}")
    return " ".join(parts)


def _action_text(action: raw.RawAction) -> str:
    path = path_text(action.path.steps)
    if action.operand is None:
        return path
    return f"{path}{' = ' if action.section == 'SET' else ' '}{operand_text(action.operand)}"
