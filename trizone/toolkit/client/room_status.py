"""Finds the storage nodes that are about to lose their room to recover, and the tables that fill them. No I/O."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

import msgspec

from trizone.cluster.wire import node_pb2
from trizone.dynamo.table import Table

NAMED_MAX: Final = 10
NODE_REMEDY: Final = "Enlarge its disk, delete data, or add a node to its zone."
TABLE_REMEDY: Final = (
    "trizone status --details shows where its bytes are. Delete its items, free its stream with "
    "trizone table discard-stream, enlarge the disks, or add nodes."
)


class CrowdedNode(msgspec.Struct, frozen=True):
    """A node that should have `needed_bytes` free beyond its last reserve, and the `tables` that fill its disk."""

    node: str
    needed_bytes: int
    is_enforced: bool
    """False until the node has once had that room. It refuses nothing for it until then."""
    tables: tuple[str, ...]


def crowded_nodes(reports: Iterable[node_pb2.Report], tables: Iterable[Table]) -> tuple[CrowdedNode, ...]:
    """Return the crowded nodes, ordered by name. One that is short of space is listed only if it blames a table."""
    names = {each.id: each.name or each.deleted_name or each.internal for each in tables}
    return tuple(
        CrowdedNode(
            report.node.name,
            report.room.needed_bytes,
            report.room.is_enforced,
            tuple(sorted(names[id_] for id_ in report.room.blamed if id_ in names)),
        )
        for report in sorted(reports, key=lambda report: report.node.name)
        if report.HasField("room") and (report.room.blamed or not report.short_of_space)
    )


def describe_nodes(nodes: Sequence[CrowdedNode]) -> Iterator[tuple[str, str]]:
    """Yield each node's name, and what is wrong with it."""
    for each in nodes[:NAMED_MAX]:
        need = f"{-(-each.needed_bytes // 2**20):,} MiB to compact, repair or split its largest store"
        if each.is_enforced:
            yield (
                each.node,
                f"{each.node} is running out of room to recover: beyond its reserve and its log, it needs {need}.",
            )
        else:
            yield each.node, f"{each.node} lacks the {need}. It refuses no table for that until it has once had them."


def describe_tables(nodes: Sequence[CrowdedNode]) -> Iterator[tuple[str, str, bool]]:
    """Yield each blamed table's name, what it does, and whether enough nodes say so for writes to be refused."""
    for table in sorted({table for each in nodes for table in each.tables})[:NAMED_MAX]:
        first, *others = (each.node for each in nodes if table in each.tables)
        if others:
            names = f"{', '.join([first, *others[:-1]])} and {others[-1]}"
            yield table, f"Table {table} fills the disks of {names}, and is refused writes that grow it.", True
        else:
            yield table, f"Table {table} fills the disk of {first}.", False
