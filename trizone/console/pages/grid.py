"""A paged table for the console's lists. Only its visible page is sent to the browser.

`show` takes *entries* of any type, one for each row. A click on a cell that has an `action` calls `on_pick` with that
string. The text `empty` is shown while there are no entries.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

import msgspec
from nicegui import ui

from trizone.console.model.cells import Cells, GridCell
from trizone.console.pages.widgets import ActionButton, box, text

# The Vue template of a cell. `props.value` is a `GridCell`.
_CELL: Final = """
<q-td :props="props">
  <span v-if="props.value.bar !== undefined" class="bar" :style="{'--filled': 100 * props.value.bar + '%'}"></span>
  <a v-if="props.value.link" :href="props.value.link">{{ props.value.text }}</a>
  <button v-else-if="props.value.action" class="cell-button" :class="props.value.style"
    @click="$parent.$emit('pick', props.value.action)">{{ props.value.text }}</button>
  <div v-else-if="props.value.parts" :class="props.value.style">
    <div v-for="part in props.value.parts">
      <div v-if="part.label" class="label">{{ part.label }}</div>
      <button v-if="part.action" class="cell-button" :class="part.style"
        @click="$parent.$emit('pick', part.action)">{{ part.text }}</button>
      <span v-else :class="part.style">{{ part.text }}</span>
    </div>
  </div>
  <span v-else :class="props.value.style">{{ props.value.text }}</span>
</q-td>
"""


class CellGrid:
    """A table with Previous and Next buttons.

    Fields are named by position, because NiceGUI evaluates the values of some keys that begin with a colon.
    The columns of `figures` follow those of `headings`, aligned right. `row_of` makes the cells of a visible entry.
    """

    def __init__(
        self,
        headings: Sequence[str],
        empty: str,
        *,
        figures: Sequence[str] = (),
        page_rows: int = 25,
        row_of: Callable[[Any], Cells] = lambda cells: cells,
        on_pick: Callable[[str], object] = lambda _: None,
    ) -> None:
        self._page_rows = page_rows
        self._row_of = row_of
        self._entries: list[Any] = []
        self._shown: list[Cells] = []
        self._page = 0
        self._table = ui.table(rows=[], columns=[]).props("flat dense hide-bottom")
        self._table.add_slot("body-cell", _CELL)
        self._table.on("pick", lambda event: on_pick(event.args))
        self._empty = text(empty, "empty")
        with box("line") as self._pager:
            self._range = text(classes="muted small")
            self._previous = ActionButton("Previous", lambda: self._turn(-1), "push")
            self._next = ActionButton("Next", lambda: self._turn(1))
        self._table.visible = self._empty.visible = self._pager.visible = False
        self.set_headings(headings, figures)

    def set_headings(self, headings: Sequence[str], figures: Sequence[str] = ()) -> None:
        """Replace the columns. Call `show` next."""
        self._table.columns = [
            {"name": f"c{at}", "field": f"c{at}", "label": label, "align": "left" if at < len(headings) else "right"}
            for at, label in enumerate([*headings, *figures])
        ]

    def set_empty(self, message: str) -> None:
        """Replace what it says without entries."""
        self._empty.text = message

    def allow_selection(self, allowed: bool) -> None:
        """Show or hide a checkbox in each row, and clear the selection."""
        self._table.selection, self._table.selected = "multiple" if allowed else None, []

    def on_selection(self, changed: Callable[[], object]) -> None:
        """Call `changed` when the user checks or unchecks rows."""
        self._table.on_select(changed)

    @property
    def selected(self) -> list[int]:
        """The positions of the checked entries."""
        return sorted(self.page.start + row["id"] for row in self._table.selected)

    def show(self, entries: Iterable[Any]) -> None:
        """Replace the content, and stay on the page if it still exists."""
        self._entries = list(entries)
        self._turn(0)

    @property
    def page(self) -> slice:
        """Which entries are visible."""
        return slice(self._page * self._page_rows, (self._page + 1) * self._page_rows)

    def _turn(self, pages: int) -> None:
        """Move by this many pages, within bounds, and draw the rows. With 0 it redraws the current page."""
        count = len(self._entries)
        self._page = max(0, min(self._page + pages, (count - 1) // self._page_rows))
        start = self.page.start
        rows = [self._row_of(entry) for entry in self._entries[self.page]]
        if rows != self._shown:
            self._shown = rows
            self._table.rows = [{"id": number} | _fields(row) for number, row in enumerate(rows)]
        self._table.visible, self._empty.visible, self._pager.visible = count > 0, count == 0, count > len(rows)
        self._range.text = f"{start + 1:,}–{start + len(rows):,} of {count:,}"
        self._previous.allow(start > 0)
        self._next.allow(start + len(rows) < count)


def _fields(row: Cells) -> dict[str, Any]:
    cells = (GridCell(cell) if isinstance(cell, str) else cell for cell in row)
    return {f"c{at}": msgspec.to_builtins(cell) for at, cell in enumerate(cells)}
