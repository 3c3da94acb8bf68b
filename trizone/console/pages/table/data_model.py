"""Shows a table as a data model: its entity types and item collections, also through each index.

An *entity type* is a kind of item, such as customer or order, and a *collection* is the items that share a partition
key. The tab samples the table with a Scan, or queries one collection if a key is filled in. The index "" is the table
itself.
"""

import asyncio
from functools import partial

from nicegui import ui

from trizone.console.model.actions import ApiAction
from trizone.console.model.data_model import SAMPLE_ITEMS, DataModel, ItemPreview
from trizone.console.model.item_actions import Criterion, get_item, search
from trizone.console.model.sampling import EntityTypes, read_sample
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.table.item_editor import ItemEditor
from trizone.console.pages.widgets import ActionButton, ModeSwitch, ProblemLine, box, card, text, text_field
from trizone.dynamo.keys import kind_and_content
from trizone.toolkit.terminal.text import counted

_TABLE = "The table"  # no index has a space in its name


async def model_tab(header: TableHeader) -> None:
    """Draw the tab. It reads its items once the browser shows it."""
    ui.timer(0, partial(_ModelTab(header).choose, _TABLE), once=True)


class _ModelTab:
    def __init__(self, header: TableHeader) -> None:
        self._session, self._table = header.session, header.table
        self._types: EntityTypes | None = None
        self._turn = asyncio.Lock()
        indexes = self._table.global_indexes + self._table.local_indexes
        with box("card"):
            with box("line"):
                self._source = ModeSwitch([_TABLE, *(each.name for each in indexes)], self.choose)
                ui.link("Try other keys in the lab", f"/lab?table={self._table.name}").classes("push")
            self._form = box("line")
            self._summary = text(classes="muted").props("role=status")
        self._problem = ProblemLine()
        self._results = box("stack")
        self._code = CodePanel(header.session.options, expanded=False)

    async def choose(self, label: str) -> None:
        """Switch to the table or index with this label: draw the fields of its partition key, and load its items."""
        self._source.select(label)
        self._index = "" if label == _TABLE else label
        with self._form.clear():
            self._fields = {
                name: text_field(f"{name} (partition key)") for name in self._table.key(self._index, "HASH")
            }
            show = ActionButton("Show", self._load, "primary")
            ActionButton("All keys", lambda: self._show_key({}))
        for field in self._fields.values():
            field.on("keydown.enter", show.press, [])
        await self._load()

    async def _show_key(self, values: dict[str, str]) -> None:
        for name, field in self._fields.items():
            field.value = values.get(name, "")
        await self._load()

    async def _load(self) -> None:
        async with self._turn:
            index, types = self._index, self._table.attribute_types
            key = [Criterion(name, types[name], value=field.value) for name, field in self._fields.items()]
            self._summary.text, summary = "Reading items…", ""
            with self._results.clear(), self._problem.catching():
                if len({bool(each.value) for each in key}) > 1:
                    raise ValueError("Fill in all attributes of the partition key, or none")
                self._code.show(action := search(self._table, index, key, (), descending=False))
                model, summary = await asyncio.to_thread(self._read, action, index)
                self._draw(model, index)
            self._summary.text = summary

    def _read(self, action: ApiAction, index: str) -> tuple[DataModel, str]:
        """Run the Scan or Query, and return the model and a line that says how much was read. Blocks."""
        table, is_query = self._table, action.operation == "Query"
        keep = partial(ItemPreview.of, table.key() | table.key(index))
        sample = read_sample(self._session.send, action, SAMPLE_ITEMS, keep)
        own_types = EntityTypes([each.item for each in sample.items], table.keys)
        if not index and not is_query:  # an index may lack the attributes that tell the types
            self._types = own_types
        model = DataModel(sample.items, table, self._types or own_types, index, is_one_collection=is_query)
        extent = "" if sample.is_whole else "The first " if is_query else "A sample of "
        counts = f"{counted(len(model.items), 'item')} under {counted(model.collections, 'partition key')}"
        return model, f"{extent}{counts} · {sample.units:,g} RCU"

    def _draw(self, model: DataModel, index: str) -> None:
        partition, sort = " · ".join(self._table.key(index, "HASH")), " · ".join(self._table.key(index, "RANGE"))
        with card("Items by partition key").classes("collections"):
            headings = (partition, sort or "Item", "Attributes")
            CellGrid(headings, "No items.", on_pick=partial(self._pick, model)).show(model.rows)
        with card("Entity types"):
            headings = ("Type", "Keys", "Attributes (? if some items lack it)")
            CellGrid(headings, "No items.", figures=("Items",)).show(model.type_rows)

    async def _pick(self, model: DataModel, action: str) -> None:
        """Handle a click: "collection N" shows the collection of item N, and "item N" opens that item's editor."""
        kind, at = action.split()
        item = model.items[int(at)]
        if kind == "collection":
            await self._show_key({name: kind_and_content(value)[1] for name, value in item.items()})
            return
        with self._problem.catching():
            response = await asyncio.to_thread(self._session.send, get_item(self._table, item))
            if "Item" not in response:
                raise ValueError("The item has been deleted meanwhile")
            ItemEditor(self._session, self._table, response["Item"], self._load)
