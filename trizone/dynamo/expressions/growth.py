"""Computes by how much an update has changed an item's size, from the values at its paths alone.

The paths of an update do not overlap, so their changes add up. The item may be an excerpt (`excerpt.py`): a stand-in
that an action keeps is measured both before and after, and cancels out.
"""

from collections.abc import Sequence

from trizone.dynamo import sets
from trizone.dynamo.expressions.operands import value_at
from trizone.dynamo.expressions.tree import Add, DeleteFrom, Update
from trizone.dynamo.expressions.update import UpdateResult
from trizone.dynamo.item import ELEMENT_SIZE, text_size, value_size, values_size
from trizone.dynamo.values import AttributeValue, Item


def growth(tree: Update, before: Item, result: UpdateResult, values: Sequence[AttributeValue]) -> int:
    """Return the new item's size less the old one's, in DynamoDB's bytes. `values` are the request's."""
    total, gone, come = 0, [], []
    for action, new in zip(tree, result.values, strict=True):
        steps = action.path.steps
        old = value_at(before, steps)
        if old is None:
            if new is not None:
                total += _place_size(steps)
                come.append(new)
        elif new is None:
            total -= _place_size(steps)
            gone.append(old)
        elif isinstance(action, Add | DeleteFrom) and not sets.KINDS.isdisjoint(old):
            members = values[action.value.slot]
            total += _shared_size(new, members) - _shared_size(old, members)
        else:
            gone.append(old)
            come.append(new)
    return total + values_size(come) - values_size(gone)


def _place_size(steps: tuple[str | int, ...]) -> int:
    """Return the bytes that an attribute, member or element takes besides its value."""
    name_size = text_size(steps[-1]) if isinstance(steps[-1], str) else 0
    return name_size if len(steps) == 1 else name_size + ELEMENT_SIZE


def _shared_size(one: AttributeValue, other: AttributeValue) -> int:
    """Return the bytes of the members that two sets of one type have in common."""
    ((kind, members),) = one.items()
    return value_size({kind: sets.intersection(kind, members, other[kind])})
