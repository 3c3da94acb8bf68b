"""Converts the items from storage nodes to the result rows of a PartiQL SELECT.

Each selected path is a column, named by its last step: `SELECT a.b` returns rows with a top-level attribute `b`.
"""

from collections.abc import Sequence

import orjson

from trizone.api.partiql.statements import Select
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.operands import value_at
from trizone.dynamo.values import Item, dump


def has_columns(select: Select) -> bool:
    """Return whether items need conversion to rows. They do not if every path is a top-level attribute."""
    return any(len(path.steps) > 1 for path in select.projection or ())


def node_projection(select: Select) -> tree.Projection | None:
    """Return the projection to send to storage nodes, or None for all attributes.

    It names only top-level attributes, because projecting a list element would change its index.
    """
    if select.projection is None:
        return None
    names = dict.fromkeys(str(path.steps[0]) for path in select.projection)
    return tuple([tree.Path((name,)) for name in names])


def rows(select: Select, items: Sequence[bytes]) -> bytes:
    """Return the result rows as comma-separated JSON. Each element of `items` holds items in the same format."""
    together = b",".join(items)
    if not together or not has_columns(select):
        return together
    return b",".join([dump(_row(select, item)) for item in orjson.loads(b"[%b]" % together)])


def _row(select: Select, item: Item) -> Item:
    columns = zip(select.names, select.projection or (), strict=True)
    found = [(name, value_at(item, path.steps)) for name, path in columns]
    return {name: value for name, value in found if value is not None}
