"""The list of tables."""

from trizone.console.model import forms
from trizone.console.model.actions import ApiAction
from trizone.console.model.cells import UNKNOWN, Cells, table_link
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.transfer_dialogs import ImportDialog
from trizone.console.pages.widgets import ActionButton, box, text, text_field
from trizone.errors import ClientError

HEADINGS = ("Name", "State", "Key", "Encryption")
FIGURES = ("Indexes", "Partitions", "Items", "Size", "Read units/s", "Write units/s")


async def tables_page(frame: PageFrame) -> None:
    """Draw the page."""
    session = frame.session
    rows: dict[str, Cells] = {}

    def read() -> dict[str, Cells]:
        try:
            return session.monitor.picture().table_rows
        except ClientError:  # only admins see the cluster
            return {
                name: [table_link(name), *[UNKNOWN] * len(HEADINGS[1:] + FIGURES)] for name in session.table_names()
            }

    def show(found: dict[str, Cells]) -> None:
        nonlocal rows
        rows, count.text = found, f"{len(found):,}"
        grid.show(row for name, row in rows.items() if wanted.value.strip().lower() in name.lower())

    with box("line"):
        text("Tables", tag="h1")
        count = text(classes="badge muted")
        ActionButton("Table from a file", lambda: ImportDialog(session, None, refresh), "push")
        ActionButton("Create table", lambda: FormDialog(session, forms.create_table(), refresh), "primary")
    with box("card"):
        with box("line"):
            wanted = text_field("Filter by name").props("autofocus").on_value_change(lambda: show(rows))
        grid = CellGrid(HEADINGS, "No tables to show.", figures=FIGURES)
        CodePanel(session.options, expanded=False).show(ApiAction("ListTables", {}))
    refresh = await frame.live(read, show, 0.6)
