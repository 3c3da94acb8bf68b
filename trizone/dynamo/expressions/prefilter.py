"""Rules out items for a filter by searching their canonical JSON, which is several times faster than parsing it.

A search cannot tell an attribute from a nested member of the same name. So a prefilter may pass items that the filter
rejects, but it never rejects one that the filter passes.
"""

import re
from collections.abc import Callable, Sequence
from functools import partial
from itertools import islice

import orjson

from trizone.dynamo.expressions import lazy_item, tree
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.values import AttributeValue, dump

SEARCHES_MAX = 3
"""Each search that rules out nothing adds a twentieth to the cost of a filter."""

_SHORT_SCALAR = re.compile(rb'\{"[SN]":"[^"\\]{0,256}"\}')

type Prefilter = Callable[[list[bytes], int], list[bytes]]
"""Takes the JSON of some items and the sum of their sizes, and returns the JSON of those that may pass."""


def prefilter(node: tree.Condition, values: Sequence[AttributeValue]) -> Prefilter | None:
    """Return the prefilter for the filter's first suitable conjuncts; None if it has none."""
    conjuncts = list(tree.parts_of(node, tree.And))
    if texts := list(islice(filter(None, (_required_text(each, values) for each in conjuncts)), SEARCHES_MAX)):
        return partial(_containing, texts)
    for conjunct in conjuncts:
        match conjunct:
            case tree.Compare("<" | "<=" | ">" | ">=", tree.Path([str(name)]), tree.Value()) | tree.Between(
                tree.Path([str(name)]), tree.Value(), tree.Value()
            ):
                return partial(_candidates, conjunct, values, name)
    return None


def _required_text(node: tree.Condition, values: Sequence[AttributeValue]) -> bytes:
    """Return bytes that every item which satisfies the condition has, or none.

    JSON escapes each character on its own, so a part of a string is spelled as a part of that string's JSON.
    """
    match node:
        case tree.Compare("=", tree.Path([*_, str(name)]), tree.Value(slot)):
            return dump({name: values[slot]}).removeprefix(b"{").removesuffix(b"}")
        case tree.BeginsWith(tree.Path([*_, str(name)]), tree.Value(slot)) if "S" in values[slot]:
            return dump({name: values[slot]}).removeprefix(b"{").removesuffix(b'"}}')
        case tree.Contains(tree.Path(), tree.Value(slot)) if text := values[slot].get("S") or values[slot].get("N"):
            return orjson.dumps(text)[1:-1]
    return b""


def _containing(texts: list[bytes], bodies: list[bytes], _size: int) -> list[bytes]:
    for text in texts:
        bodies = [body for body in bodies if body.find(text) >= 0]
    return bodies


def _candidates(
    node: tree.Condition, values: Sequence[AttributeValue], name: str, bodies: list[bytes], size: int
) -> list[bytes]:
    """Return the items that may satisfy a condition on the attribute of this name."""
    # JSON that is barely longer than the items' DynamoDB `size` has few values.
    if sum(map(len, bodies)) - size <= lazy_item.EAGER_SYNTAX_BYTES_MAX * len(bodies):  # the filter is as fast
        return bodies
    label = orjson.dumps(name) + b":"
    return [body for body in bodies if _may_hold(node, values, name, label, body)]


def _may_hold(node: tree.Condition, values: Sequence[AttributeValue], name: str, label: bytes, body: bytes) -> bool:
    """Test a condition that fails without its attribute. If the name occurs once, only that value can satisfy it."""
    if (start := body.find(label)) < 0:
        return False
    value = _SHORT_SCALAR.match(body, start + len(label))
    # Pass the item if the first value is not simple enough to test, if it fits, or if the name occurs again.
    return not value or holds(node, {name: orjson.loads(value[0])}, values) or body.find(label, start + 1) >= 0
