"""Converts the items from storage nodes to the result rows of a PartiQL SELECT.

Each selected path is a column, named by its last step: `SELECT a.b` returns rows with a top-level attribute `b`.
"""

from collections.abc import Iterator, Sequence
from operator import itemgetter

import msgspec

from trizone.api.partiql.statements import Select
from trizone.cluster.runtime.steps import Steps
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.stored_values import MISSING, AttributePicker, EncodedColumns, dump_encoded, json_list

STEP_CELLS = 2_048
STEP_BYTES = 256 << 10
"""A step ends with the item that brings it to so many cells or so much JSON. Either takes about a millisecond."""

_items_of = msgspec.json.Decoder(list[msgspec.Raw]).decode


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


def rows(select: Select, items: Sequence[bytes]) -> Steps[bytes]:
    """Return the result rows as comma-separated JSON. Each element of `items` holds items in the same format."""
    if not has_columns(select):
        return b",".join(items)
    # Sorted names make the rows canonical.
    names, paths = zip(*sorted(zip(select.names, select.projection or (), strict=True), key=itemgetter(0)), strict=True)
    picker = AttributePicker(tree.attributes_of(paths))
    converted = []
    for chunk in items:
        for some in _groups(_items_of(json_list([chunk])), max(1, STEP_CELLS // len(paths))):
            yield
            encoded = EncodedColumns(picker.pick(some))
            cells = zip(*[encoded.at(path.steps) for path in paths], strict=True)
            converted.append(dump_encoded([_row(names, each) for each in cells])[1:-1])
    return b",".join(converted)


def _groups(items: list[msgspec.Raw], count_max: int) -> Iterator[list[msgspec.Raw]]:
    """Yield the items of each step."""
    group, size = [], 0
    for item in items:
        group.append(item)
        size += len(item)
        if len(group) == count_max or size >= STEP_BYTES:
            yield group
            group, size = [], 0
    if group:
        yield group


def _row(names: Sequence[str], cells: Sequence[msgspec.Raw]) -> dict[str, msgspec.Raw]:
    return {name: cell for name, cell in zip(names, cells, strict=True) if cell is not MISSING}
