"""Searches a table's items, one page at a time."""

import asyncio
import json
from urllib.parse import urlencode

from nicegui import ui

from trizone.console.model.actions import ApiAction
from trizone.console.model.item_actions import get_item, is_read, reads_table
from trizone.console.model.paging import PAGE_ITEMS, PageStart, ResultPage, read_page
from trizone.console.model.saved_search import PARAMETER, saved_search
from trizone.console.model.table_forms import delete_items
from trizone.console.model.values import item_rows, item_text
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.table.item_editor import ItemEditor
from trizone.console.pages.table.search_form import SearchForm
from trizone.console.pages.table.transfer_dialogs import EmptyDialog, ExportDialog, ImportDialog
from trizone.console.pages.widgets import ActionButton, ProblemLine, box, show_document, text
from trizone.dynamo.values import Item
from trizone.toolkit.terminal.text import counted


async def items_tab(header: TableHeader) -> None:
    """Draw the tab."""
    await _ItemBrowser(header).run()


class _ItemBrowser:
    """The Items tab.

    `_search` is the request whose results are shown. `_starts` has the start of each page up to the current one, so
    Previous drops the last. The tab is in selection mode exactly while the `_delete` button is visible.
    """

    def __init__(self, header: TableHeader) -> None:
        self._session, self._table = session, table = header.session, header.table
        self._header = header
        self._client = ui.context.client
        saved = saved_search(self._client.request.query_params.get(PARAMETER, ""), table)
        with box("card"):
            self._form = SearchForm(table, saved, self.run, self._preview)
            self._code = CodePanel(session.options, expanded=False)
        self._search = ApiAction("Scan", {"TableName": table.name})
        self._starts, self._page = [PageStart()], ResultPage(None)
        self._loading = asyncio.Lock()
        self._problem = ProblemLine()
        with box("card"):
            with box("line"):
                self._summary = text(classes="muted").props("role=status")
                with box("line push"):
                    self._delete = ActionButton("Delete selected", self._delete_selected, "danger")
                    self._select = ActionButton("Select", lambda: self._set_selecting(on=not self._delete.visible))
                    ActionButton("Empty table", lambda: EmptyDialog(session, header.details, self._restart), "danger")
                    ActionButton("Import", lambda: ImportDialog(session, header, self._reload))
                    ActionButton("Export", lambda: ExportDialog(session, header.details, self._search))
                    ActionButton("Create item", lambda: self._edit(None), "primary")
            self._grid = CellGrid((), "No items.", page_rows=PAGE_ITEMS, on_pick=self._open)
            with box("line") as self._pager:
                self._previous = ActionButton("Previous", lambda: self._load(self._search, self._starts[:-1]), "push")
                self._next = ActionButton("Next", self._load_next)
        self._pager.visible = False
        self._grid.on_selection(lambda: self._delete.allow(bool(self._grid.selected)))
        self._set_selecting(on=False)
        self._preview()

    def _preview(self) -> None:
        self._code.preview(self._form.action)

    async def run(self) -> None:
        """Show the first page of the form's search. A PartiQL write runs once, and the previous search is repeated."""
        with self._problem.catching():
            search = self._form.action()
            if is_read(search):
                self._keep_in_address()
            else:
                response = await asyncio.to_thread(self._session.send, search)
                ui.notify("The statement has run")
                for item in response.get("Items", ()):
                    show_document("Returned item", item_text(item, (), typed=False))
                search = self._search
            await self._read(search, [PageStart()])

    def _keep_in_address(self) -> None:
        """Put the form's search into the page's address, so that a reload repeats it."""
        saved = self._form.saved().text()
        query = json.dumps(f"?{urlencode({PARAMETER: saved})}" if saved else "")
        self._client.run_javascript(f'history.replaceState(history.state, "", location.pathname + {query})')

    async def _reload(self) -> None:
        await self._load(self._search, self._starts)

    async def _restart(self) -> None:
        await self._load(self._search, [PageStart()])

    async def _load_next(self) -> None:
        if self._page.following is not None:
            await self._load(self._search, [*self._starts, self._page.following])

    async def _load(self, search: ApiAction, starts: list[PageStart]) -> None:
        with self._problem.catching():
            await self._read(search, starts)

    async def _read(self, search: ApiAction, starts: list[PageStart]) -> None:
        """Read and show the page that begins at the last of `starts`."""
        async with self._loading:  # so that a slow page cannot replace a later one
            page = await asyncio.to_thread(read_page, self._session.send, search, starts[-1])
        self._search, self._starts, self._page = search, starts, page
        keys = self._table.key() | self._table.key(search.request.get("IndexName", ""))
        headings, rows = item_rows(page.items, list(keys))
        self._grid.set_headings(headings)
        self._grid.show(rows)
        # Rows can be selected for deletion only if they are this table's items, with their whole keys.
        own = reads_table(search, self._table.name) and all(
            self._table.key().keys() <= row.keys() for row in page.items
        )
        self._select.allow(own and bool(rows))
        self._set_selecting(on=self._delete.visible and own and bool(rows))
        parts = [f"Page {len(starts)}", counted(len(rows), "item"), f"{page.units:g} RCU"]
        parts += [f"{page.scanned:,} scanned"] if page.scanned > len(rows) else []
        parts += ["Next continues the search"] if page.following and len(rows) < PAGE_ITEMS else []
        self._summary.text = " · ".join(parts)
        self._pager.visible = len(starts) > 1 or page.following is not None
        self._previous.allow(len(starts) > 1)
        self._next.allow(page.following is not None)

    def _set_selecting(self, *, on: bool) -> None:
        self._grid.allow_selection(on)
        self._delete.allow(False)
        self._delete.visible, self._select.text = on, "Done" if on else "Select"

    def _delete_selected(self) -> None:
        items = [self._page.items[at] for at in self._grid.selected if at < len(self._page.items)]
        self._header.open_form(delete_items(self._header.table, items), self._reload)

    async def _open(self, index: str) -> None:
        """Open the row at this position in the editor, or read-only if it does not identify an item of this table.

        A row may be a projection, so the editor gets the stored item.
        """
        row = self._page.items[int(index)]
        if not reads_table(self._search, self._table.name) or self._table.key().keys() - row.keys():
            show_document("Result", item_text(row, (), typed=False))
            return
        with self._problem.catching():
            response = await asyncio.to_thread(self._session.send, get_item(self._table, row))
            if "Item" not in response:
                raise ValueError("The item has been deleted meanwhile")
            self._edit(response["Item"])

    def _edit(self, item: Item | None) -> None:
        ItemEditor(self._session, self._table, item, self._reload)
