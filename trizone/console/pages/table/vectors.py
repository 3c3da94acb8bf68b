"""Draws a table's Vectors tab, which finds the items nearest to a vector.

An index's *search schema* names the attributes that narrow a search: its partition key (HASH), and optional filters
(INLINE_FILTER).
"""

import asyncio
from typing import Final

from nicegui import ui

from trizone.console.model.actions import ApiAction
from trizone.console.model.cells import GridCell
from trizone.console.model.item_actions import get_item, search_vectors, vector_text
from trizone.console.model.table_view import vector_label
from trizone.console.model.values import item_rows, parse_value
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.table.item_editor import ItemEditor
from trizone.console.pages.widgets import (
    FIELD_PROPS,
    ActionButton,
    ProblemLine,
    Redrawn,
    box,
    choice_field,
    text,
    text_field,
)
from trizone.dynamo.table import Index
from trizone.dynamo.values import Item
from trizone.toolkit.terminal.text import counted

_SIMILAR: Final = "similar to "
"""Precedes the position of a result in the action of its button."""
_VECTOR_LENGTH_MAX: Final = 300_000
"""Enough for 4,096 long numbers with one on each line."""


async def vectors_tab(header: TableHeader) -> None:
    """Draw the tab. The form starts afresh when an index comes or goes."""

    def draw(indexes: tuple[Index, ...]) -> None:
        if indexes:
            _VectorSearch(header)
        else:
            text("The table has no vector indexes. Create one on its overview.", "card empty")

    content = Redrawn("stack", draw)
    header.watch(lambda new: content.show(new.definition.vector_indexes))


class _VectorSearch:
    def __init__(self, header: TableHeader) -> None:
        self._session, self._table = header.session, header.table
        self._values: dict[str, ui.input] = {}
        self._items: list[Item] = []
        self._searching = asyncio.Lock()
        with box("card"):
            schema = self._draw_form()
            self._code = CodePanel(self._session.options, expanded=False)
        self._problem = ProblemLine()
        with box("card") as self._results:
            self._summary = text(classes="muted").props("role=status")
            self._grid = CellGrid((), "No item of the index matches.", on_pick=self._pick)
        self._results.visible = False
        self._index.on_value_change(lambda: schema.show(self._index.value))
        schema.show(self._index.value)

    def _draw_form(self) -> Redrawn[str]:
        """Draw the form, and return the container for the fields that depend on the chosen index."""
        names = list(self._table.vector_spaces)
        with box("line"):
            self._index = choice_field("Vector index", names, names[0])
            self._about = text(classes="muted sentence")
        self._vector = ui.textarea("Vector", placeholder="[0.1, 0.2, …]", on_change=self._preview).classes("vector")
        self._vector.props(f"{FIELD_PROPS} rows=3 maxlength={_VECTOR_LENGTH_MAX}")
        with box("line"):
            self._key = {name: text_field(f"Item's {name}") for name in self._table.key()}
            take = ActionButton("Take its vector", self._take)
        schema = Redrawn("line", self._draw_schema)
        with box("line"):
            self._button = ActionButton("Search", self._run, "primary")
        for field in self._key.values():
            field.on("keydown.enter", take.press, [])
        for modifier in ("ctrl", "meta"):
            self._vector.on(f"keydown.{modifier}.enter", self._button.press, [])
        return schema

    def _draw_schema(self, index: str) -> None:
        self._about.text = vector_label(self._table, index)
        self._top = text_field("Results (TopK)", "10")
        labels = dict.fromkeys(self._table.search_schema(index, "HASH"), "partition key")
        labels |= dict.fromkeys(self._table.search_schema(index, "INLINE_FILTER"), "filter")
        self._values = {name: text_field(f"{name} ({label})") for name, label in labels.items()}
        for field in (self._top, *self._values.values()):
            field.on_value_change(self._preview).on("keydown.enter", self._button.press, [])
        self._preview()

    def _action(self) -> ApiAction:
        values = {name: field.value or "" for name, field in self._values.items()}
        return search_vectors(self._table, self._index.value, self._vector.value or "", self._top.value or "", values)

    def _preview(self) -> None:
        self._code.preview(self._action)

    async def _run(self) -> None:
        with self._problem.catching():
            await self._search()

    async def _search(self) -> None:
        async with self._searching:  # so that a slow search cannot replace a later one
            self._results.visible, action = False, self._action()
            results = (await asyncio.to_thread(self._session.send, action))["SearchResults"]
        self._items = [each["Item"] for each in results]
        headings, rows = item_rows(self._items, list(self._table.key()))
        self._grid.set_headings(["Score", "", *headings])
        self._grid.show(
            [GridCell(f"{each['Score']:.7g}", "value"), GridCell("Similar", action=f"{_SIMILAR}{at}"), *row]
            for at, (each, row) in enumerate(zip(results, rows, strict=True))
        )
        is_product = self._table.vector_spaces[action.request["IndexName"]].distance == "DOT_PRODUCT"
        self._summary.text = f"{counted(len(rows), 'result')} · {'highest' if is_product else 'lowest'} score first"
        self._results.visible = True

    async def _take(self) -> None:
        """Fill in the form from the item whose key the user has typed."""
        with self._problem.catching():
            if missing := [name for name, field in self._key.items() if not field.value]:
                raise ValueError(f"Fill in the item's {' and '.join(missing)}")
            key = {name: parse_value(kind, self._key[name].value or "") for name, kind in self._table.key().items()}
            self._fill(await self._stored(key))

    def _fill(self, item: Item | None) -> None:
        """Copy the item's vector and its partition key in the index into the form. Raises ValueError for None."""
        self._vector.value = vector_text(self._table, self._index.value, item)
        for name, kind in self._table.search_schema(self._index.value, "HASH").items():
            self._values[name].value = (item or {}).get(name, {}).get(kind, self._values[name].value)

    async def _stored(self, key: Item) -> Item | None:
        """Read the whole item, since a search result lacks the vector and may be a projection."""
        return (await asyncio.to_thread(self._session.send, get_item(self._table, key))).get("Item")

    async def _pick(self, action: str) -> None:
        """Handle a click on a result: search for similar items, or open it if the action is only its position."""
        with self._problem.catching():
            if (item := await self._stored(self._items[int(action.removeprefix(_SIMILAR))])) is None:
                raise ValueError("The item has been deleted meanwhile")
            if action.startswith(_SIMILAR):
                self._fill(item)
                await self._search()
            else:
                ItemEditor(self._session, self._table, item, self._run)
