"""Arranges the nodes' bytes on disk in rows, for the status and the console. No I/O."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

import msgspec

from trizone.cluster.clients.survey import Survey
from trizone.cluster.disk_use import KINDS, NodeDiskUse
from trizone.cluster.wire import common_pb2
from trizone.toolkit.terminal.sizes import size_text


class DiskRows(NamedTuple):
    """A table for people. Each row has its names, and then a size for each of the `figures`."""

    figures: list[str]
    rows: list[list[str]]


def disk_use_of(survey: Survey) -> tuple[NodeDiskUse, ...]:
    """Return the disk use of each storage node, in the order of names. That of an older or silent one is unknown."""
    told = {each.node: each for each in (msgspec.json.decode(each, type=NodeDiskUse) for each in survey.disk_use)}
    catalog = common_pb2.CatalogUpdate.FromString(survey.catalog)
    names = {node.name for node in catalog.nodes if not node.removed} | told.keys()
    return tuple(told.get(name) or NodeDiskUse(name) for name in sorted(names))


def only_table(nodes: Iterable[NodeDiskUse], name: str) -> tuple[NodeDiskUse, ...]:
    """Return the nodes with no other table than this one. Their totals stay."""
    return tuple(
        node if (own := node.of_table(name)) is None else msgspec.structs.replace(node, tables={name: own})
        for node in nodes
    )


def node_rows(nodes: Sequence[NodeDiskUse]) -> DiskRows:
    """Return a row for each node, which ends with its disk's free space."""
    figures, rows = _rows([((node.node,), node.kinds) for node in nodes])
    free = ("unknown" if node.free_bytes is None else size_text(node.free_bytes) for node in nodes)
    return DiskRows([*figures, "disk free"], [[*row, each] for row, each in zip(rows, free, strict=True)])


def table_rows(nodes: Collection[NodeDiskUse]) -> DiskRows:
    """Return a row for each table on each node that has told its bytes, the largest first."""
    found = [((table, node.node), sizes) for node in nodes for table, sizes in (node.tables or {}).items() if sizes]
    return _rows(sorted(found, key=lambda each: -sum(each[1].values())))


def rows_of_table(nodes: Iterable[NodeDiskUse], name: str) -> DiskRows:
    """Return a row for each node that has some of this table, or may have."""
    return _rows([((node.node,), own) for node in nodes if (own := node.of_table(name)) != {}])


def _rows(named: Sequence[tuple[Sequence[str], Mapping[str, int] | None]]) -> DiskRows:
    """Return the total and the kinds of each entry. A kind that none of them has gets no column."""
    present = dict.fromkeys(kind for _, sizes in named for kind in sizes or ())
    kinds = [kind for kind in KINDS if kind in present] + [kind for kind in present if kind not in KINDS]
    rows = []
    for names, sizes in named:
        if sizes is None:
            rows.append([*names, *["unknown"] * (1 + len(kinds))])
        else:
            figures = (sum(sizes.values()), *(sizes.get(kind, 0) for kind in kinds))
            rows.append([*names, *(size_text(size) if size else "0" for size in figures)])
    return DiskRows(["total", *(kind.replace("_", " ") for kind in kinds)], rows)
