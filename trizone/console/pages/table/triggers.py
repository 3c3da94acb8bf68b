"""Draws a table's Triggers tab: its triggers, their failure records, and its Kinesis destination.

A trigger is a Lambda event source *mapping*, which passes stream records to a function. A *failure record* describes a
batch that it gave up on. A *refusal* is the message shown in place of a list that could not be read.
"""

import asyncio
import json
from typing import Final

from nicegui import ui

from trizone.console.model import trigger_view
from trizone.console.model.trigger_view import TableTriggers
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.widgets import (
    ActionButton,
    ProblemLine,
    Redrawn,
    box,
    card,
    draw_facts,
    sheet,
    show_document,
    text,
)
from trizone.console.trigger_watch import TriggerWatch

POLL_S: Final = 2.0
PAGE_ROWS: Final = 10


async def triggers_tab(header: TableHeader) -> None:
    """Draw the tab."""
    await _TriggerCards(header).follow()


class _TriggerCards:
    def __init__(self, header: TableHeader) -> None:
        self._header, self._client = header, header.session.mappings
        self._watch = TriggerWatch(header.session, header.table.name)
        self._shown = TableTriggers(None)
        with card("Triggers"):
            self._problem, self._refusal = ProblemLine(), text(classes="empty")
            with box("stack") as self._listing:
                self._mappings = CellGrid(
                    ("Function", "State", "Options", "Owner"),
                    "The table has no triggers.",
                    figures=("Lag", "Handled", "Dropped", "", ""),
                    page_rows=PAGE_ROWS,
                    row_of=trigger_view.mapping_row,
                    on_pick=self._pick,
                )
            with box("stack") as self._start:
                code = CodePanel(header.session.options, "Run a function for every change")
                code.show_command("trigger", "run", *_table_words(header.table.name))
        with card("Selected trigger") as self._details:
            self._facts = Redrawn("facts", draw_facts)
            self._failures_refusal = ProblemLine()
            with box("stack") as self._failure_list:
                self._failures = CellGrid(
                    ("Dropped at", "Reason", "Error"),
                    "No record was dropped.",
                    figures=("Records", "Calls"),
                    page_rows=PAGE_ROWS,
                    row_of=trigger_view.failure_row,
                    on_pick=self._open_failure,
                )
        with card("Kinesis destination") as self._kinesis:
            self._destinations = CellGrid(
                ("Stream", "Status", ""), "The table has no destination.", row_of=trigger_view.destination_row
            )
        for each in (self._refusal, self._start, self._details, self._kinesis):
            each.visible = False

    async def follow(self) -> None:
        self._refresh = await self._header.frame.live(self._read, self._show, POLL_S)

    def _read(self) -> TableTriggers:
        return self._watch.read(self._header.details.described.get("LatestStreamArn", ""), self._mappings.page)

    def _show(self, triggers: TableTriggers) -> None:
        self._shown = triggers
        self._refusal.text, self._failures_refusal.text = triggers.refusal, triggers.failures_refusal
        self._refusal.visible, self._listing.visible = bool(triggers.refusal), not triggers.refusal
        self._start.visible = not (triggers.refusal or triggers.mappings)
        self._details.visible, self._failure_list.visible = bool(triggers.chosen), not triggers.failures_refusal
        self._kinesis.visible = triggers.destinations is not None
        self._mappings.show(triggers.mappings)
        self._facts.show(trigger_view.mapping_facts(triggers.chosen) if triggers.chosen else {})
        self._failures.show(enumerate(triggers.failures))
        self._destinations.show(reversed(triggers.destinations or ()))

    async def _pick(self, action: str) -> None:
        """Handle a row's button, whose action is Show, Enable, Disable or Delete, followed by the mapping's UUID."""
        verb, _, uuid = action.partition(" ")
        if verb == "Delete":
            self._ask_to_delete(uuid)
            return
        self._watch.chosen = uuid
        with self._problem.catching():
            if verb != "Show":
                await asyncio.to_thread(self._client.update, uuid, Enabled=verb == "Enable")
        await self._refresh()

    def _ask_to_delete(self, uuid: str) -> None:
        async def delete(dialog: ui.dialog) -> None:
            with problem.catching(), dialog.client.content:  # the user may close the dialog meanwhile
                await asyncio.to_thread(self._client.delete, uuid)
                dialog.close()
                await self._refresh()

        with sheet("Delete trigger") as dialog:
            for each in (each for each in self._shown.mappings if each["UUID"] == uuid):
                text(each["FunctionArn"], "wrapped")
            text("Its position in the stream and its failure records are deleted with it.")
            problem = ProblemLine()
            with box("line"):
                ActionButton("Delete trigger", lambda: delete(dialog), "danger")
                ActionButton("Cancel", dialog.close).props("autofocus")

    def _open_failure(self, number: str) -> None:
        for failure in (each for at, each in enumerate(self._shown.failures) if str(at) == number):
            show_document("Failure record", json.dumps(failure, indent=2, ensure_ascii=False))


def _table_words(table: str) -> tuple[str, ...]:
    """Return the example command's arguments, ordered so that a name with a leading dash is not read as an option."""
    handler = ("--handler", "app.handler")
    return (*handler, "--", table) if table.startswith("-") else (table, *handler)
