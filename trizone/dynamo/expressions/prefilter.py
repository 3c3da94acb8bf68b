"""Rules out items for a filter by searching their canonical JSON, which is several times faster than parsing it.

A search cannot tell an attribute from a nested member of the same name. So a prefilter may pass items that the filter
rejects, but it never rejects one that the filter passes.
"""

import re
from collections.abc import Callable, Sequence
from functools import partial

import orjson

from trizone.dynamo.expressions import lazy_item, tree
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.values import AttributeValue, dump

_SHORT_SCALAR = re.compile(rb'\{"[SN]":"[^"\\]{0,256}"\}')


def prefilter(node: tree.Condition, values: Sequence[AttributeValue]) -> Callable[[bytes, int], bool] | None:
    """Return a test of an item's JSON and size, made from the filter's first suitable conjunct; None if it has none."""
    match node:
        case tree.And(left, right):
            return prefilter(left, values) or prefilter(right, values)
        case tree.Compare("=", tree.Path([*_, str(name)]), tree.Value(slot)):
            # The bytes "name":{value}, without the outer braces. `slot` is an index into the request's values.
            member = dump({name: values[slot]})[1:-1]
            return lambda body, _size: body.find(member) >= 0
        case (
            tree.Compare("<" | "<=" | ">" | ">=", tree.Path([str(name)]), tree.Value())
            | tree.Between(tree.Path([str(name)]), tree.Value(), tree.Value())
            | tree.BeginsWith(tree.Path([str(name)]), tree.Value())
            | tree.Contains(tree.Path([str(name)]), tree.Value())
        ):
            return partial(_may_hold, node, values, name, orjson.dumps(name) + b":")
    return None


def _may_hold(
    node: tree.Condition, values: Sequence[AttributeValue], name: str, label: bytes, body: bytes, size: int
) -> bool:
    """Test a condition that fails without its attribute. If the name occurs once, only that value can satisfy it."""
    # JSON that is barely longer than the item's DynamoDB `size` has few values.
    if len(body) - size <= lazy_item.EAGER_SYNTAX_BYTES_MAX:  # decoding is as fast
        return True
    if (start := body.find(label)) < 0:
        return False
    value = _SHORT_SCALAR.match(body, start + len(label))
    # Pass the item if the first value is not simple enough to test, if it fits, or if the name occurs again.
    return not value or holds(node, {name: orjson.loads(value[0])}, values) or body.find(label, start + 1) >= 0
