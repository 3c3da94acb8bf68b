"""Draws a table's Overview tab: its schema, settings, indexes, replicas and tags.

`header.watch` calls its function with the table's details, now and after each change. `header.form_button` draws a
button that opens a dialog.
"""

import asyncio

from nicegui import ui

from trizone.console.model import forms, table_forms
from trizone.console.model.actions import ApiAction
from trizone.console.pages.code_panel import CodePanel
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
                header.form_button(table_forms.change_capacity)
                header.form_button(forms.switch_ttl)
                header.form_button(forms.switch_stream)
                header.form_button(forms.switch_recovery)
                header.form_button(table_forms.switch_protection)
                deletion = forms.delete_table(header.table)
                ActionButton(deletion.title, lambda: header.open_form(deletion, leave), "danger push")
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
            header.form_button(forms.create_vector_index)
    with box("halves"):
        _draw_replicas(header)
        _draw_tags(header)
    header.watch(lambda new: facts.show(new.facts()))
    header.watch(lambda new: indexes.show(new.index_rows()))
    header.watch(lambda new: code.show(ApiAction("CreateTable", new.definition.request, new.definition)))


def _draw_replicas(header: TableHeader) -> None:
    async def add() -> None:
        known = await asyncio.to_thread(header.session.other_regions)
        header.open_form(table_forms.add_replica(header.table, header.details.region, known))

    with card("Replicas"):
        grid = CellGrid(
            ("Region", "Role", "State", ""),
            "The table is only in this region.",
            figures=("",),
            on_pick=lambda region: header.open_form(table_forms.remove_replica(header.table, region)),
        )
        with box("line"):
            button = ActionButton("Add replica", add)
    header.watch(lambda new: grid.show(new.replica_rows()))
    # A strongly consistent global table has exactly three regions.
    header.watch(lambda new: button.allow(not new.definition.is_strong))


def _draw_tags(header: TableHeader) -> None:
    arn = header.details.described["TableArn"]
    with card("Tags"):
        grid = CellGrid(
            ("Key", "Value"),
            "No tags to show.",
            figures=("",),
            page_rows=10,
            on_pick=lambda key: header.open_form(table_forms.remove_tag(header.table, arn, key)),
        )
        with box("line"):
            header.form_button(lambda table: table_forms.set_tag(table, arn))
    header.watch(lambda new: grid.show(new.tag_rows()))
