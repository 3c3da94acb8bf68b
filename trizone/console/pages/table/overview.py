"""A table's schema, settings and indexes."""

from __future__ import annotations

from nicegui import ui

from trizone.console.model import forms
from trizone.console.model.actions import ApiAction
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.widgets import ActionButton, Redrawn, box, card, draw_facts


async def overview_tab(header: TableHeader) -> None:
    """Draw the tab."""

    async def leave() -> None:
        ui.navigate.to("/tables")

    with box("halves"):
        with card("Schema and settings"):
            facts = Redrawn("facts", draw_facts)
            with box("line"):
                header.form_button(forms.switch_ttl)
                header.form_button(forms.switch_stream)
                deletion = forms.delete_table(header.table)
                ActionButton(deletion.title, lambda: FormDialog(header.session, deletion, leave), "danger push")
        with box("card"):
            code = CodePanel(header.session.options, "This table as code")
    with card("Indexes"):
        indexes = CellGrid(
            ("Name", "Kind", "State", "Key", "Projection"),
            "The table has no indexes.",
            figures=("Items", "Size", ""),
            on_pick=lambda name: header.open_form(forms.delete_index(header.table, name)),
        )
        with box("line"):
            header.form_button(forms.create_index)
    header.watch(lambda new: facts.show(new.facts()))
    header.watch(lambda new: indexes.show(new.index_rows()))
    header.watch(lambda new: code.show(ApiAction("CreateTable", new.definition.request, new.definition)))
