"""The heading and the tabs of a table, and its live description."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from nicegui import ui

from trizone.console.model.forms import ActionForm
from trizone.console.model.table_view import TableDetails
from trizone.console.operations import check_table_id
from trizone.console.pages.form_dialog import FormDialog
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.widgets import ActionButton, Redrawn, box, link_tabs, show_state, text
from trizone.dynamo.definition.spec import TableSpec

TABS: Final = ("Items", "Model", "Vectors", "Overview", "Capacity", "Disk", "Stream", "Triggers", "Backups")
REFRESH_S: Final = 0.8


class TableHeader:
    """The top of every tab of a table.

    Tabs register with `watch` for the table's `details`. `routes.py` calls `follow` once the tab is drawn,
    which keeps them current.
    """

    def __init__(self, frame: PageFrame, details: TableDetails, tab: str) -> None:
        self.frame, self.session, self.details = frame, frame.session, details
        self._table_id = details.described["TableId"]
        self._watchers: list[Callable[[TableDetails], object]] = []
        name = details.definition.name
        ui.page_title(f"{name} · Trizone")
        with box("line"):
            text(name, tag="h1")
            state, summary = text(), text(classes="muted")

        def draw_tabs(with_vectors: bool) -> None:
            shown = (each for each in TABS if with_vectors or each != "Vectors")
            link_tabs({each: f"/tables/{name}/{each.lower()}" for each in shown}, tab)

        tabs = Redrawn("", draw_tabs)
        self.watch(lambda new: tabs.show(bool(new.definition.vector_indexes) or tab == "Vectors"))
        self.watch(lambda new: show_state(state, new.described["TableStatus"]))
        self.watch(lambda new: summary.set_text(new.summary))

    @property
    def table(self) -> TableSpec:
        """The current definition."""
        return self.details.definition

    def watch(self, show: Callable[[TableDetails], object]) -> None:
        """Call `show` now and after each change."""
        self._watchers.append(show)
        show(self.details)

    async def follow(self) -> None:
        """Start the refreshes."""
        self._refresh = await self.frame.live(lambda: self.session.details(self.table.name), self._show, REFRESH_S)

    def open_form(self, form: ActionForm, done: Callable[[], Awaitable[None]] | None = None) -> None:
        """Open a dialog that changes the table. `done` runs after its success, by default a refresh."""
        FormDialog(self.session, form, done or self._refresh, self.check_same_table)

    async def check_same_table(self) -> None:
        """Raise ValueError if the name now belongs to another table than the one for which the page was opened."""
        described = await asyncio.to_thread(self.session.router.call, "DescribeTable", TableName=self.table.name)
        check_table_id(described, self._table_id)

    def form_button(self, form_of: Callable[[TableSpec], ActionForm], classes: str = "") -> ActionButton:
        """A button that has the form's current title, and opens it."""
        button = ActionButton("", lambda: self.open_form(form_of(self.table)), classes)
        self.watch(lambda new: button.set_text(form_of(new.definition).title))
        return button

    def _show(self, details: TableDetails) -> None:
        if details != self.details:
            self.details = details
            for show in self._watchers:
                show(details)
