"""Draws where the bytes on the nodes' disks are: on the Cluster page, and in a table's Disk tab."""

from collections.abc import Sequence
from typing import Final

from trizone.cluster.disk_use import NodeDiskUse
from trizone.console.model.cells import GridCell, table_link
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.widgets import card
from trizone.toolkit.client.disk_status import DiskRows, node_rows, rows_of_table, table_rows

DISK_S: Final = 10.0


async def disk_cards(frame: PageFrame) -> None:
    """Draw the bytes of each node, and of each table on each node."""
    with card("Disks"):
        by_node = _DiskGrid(("Node",), "No node is known.")
    with card("Largest on disk"):
        by_table = _DiskGrid(("Table", "Node"), "No node has told its tables' bytes.")

    def show(nodes: Sequence[NodeDiskUse]) -> None:
        by_node.show(node_rows(nodes))
        by_table.show(table_rows(nodes))

    await frame.live(frame.session.monitor.disk_use, show, DISK_S)


async def disk_tab(header: TableHeader) -> None:
    """Draw the tab."""
    with card("Bytes on disk"):
        grid, name = _DiskGrid(("Node",), "No node has stored any of it yet."), header.table.name
    await header.frame.live(
        header.session.monitor.disk_use, lambda nodes: grid.show(rows_of_table(nodes, name)), DISK_S
    )


class _DiskGrid:
    """A grid whose columns follow the kinds that are present."""

    def __init__(self, headings: Sequence[str], empty: str) -> None:
        self._headings = headings
        self._figures: list[str] = []
        self._grid = CellGrid(headings, empty, page_rows=12, row_of=self._cells)

    def show(self, shown: DiskRows) -> None:
        if shown.figures != self._figures:
            self._figures = shown.figures
            self._grid.set_headings(self._headings, [each.capitalize() for each in shown.figures])
        self._grid.show(shown.rows)

    def _cells(self, row: list[str]) -> Sequence[GridCell | str]:
        """Link a table's name. One in brackets is internal or unknown, and has no page."""
        is_linked = self._headings[0] == "Table" and not row[0].startswith("(")
        return [table_link(row[0]), *row[1:]] if is_linked else row
