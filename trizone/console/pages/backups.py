"""Backups and point-in-time recovery."""

from __future__ import annotations

from trizone.console.model import forms
from trizone.console.model.table_view import backup_row
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import REFRESH_S, TableHeader
from trizone.console.pages.widgets import Redrawn, box, card, draw_facts, text


async def backups_page(frame: PageFrame) -> None:
    """The backups of all tables, including deleted ones."""
    text("Backups", tag="h1")
    with box("card"):
        await _backup_list(frame, "", "No backups. Create one on a table's Backups tab.")


async def backups_tab(header: TableHeader) -> None:
    """Those of one table."""
    with card("Point-in-time recovery"):
        facts = Redrawn("facts", draw_facts)
        with box("line"):
            header.form_button(forms.switch_recovery)
            restore = header.form_button(forms.restore_to_time)
    header.watch(lambda new: facts.show(new.recovery_facts()))
    header.watch(lambda new: restore.allow(new.definition.recovery))
    with card("Backups"):
        await _backup_list(header.frame, header.table.name, "The table has no backups.")
        with box("line"):
            header.form_button(forms.create_backup, "primary")


async def _backup_list(frame: PageFrame, table: str, empty: str) -> None:
    def pick(action: str) -> None:
        label, _, arn = action.partition(" ")
        FormDialog(
            frame.session, forms.restore_backup(arn) if label == "Restore" else forms.delete_backup(arn), refresh
        )

    with box("stack wrapped-rows"):
        grid = CellGrid(
            ("Name", "Table", "State", "Created"), empty, figures=("Size", "", ""), row_of=backup_row, on_pick=pick
        )
    refresh = await frame.live(lambda: frame.session.backups(table), grid.show, REFRESH_S)
