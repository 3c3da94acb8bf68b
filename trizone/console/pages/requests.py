"""Shows what applications ask of the cluster: each request, the cost of each shape, and what was slow or failed.

Requests have the same *shape* if they differ only in their values. `frame.live(read, show, seconds)` polls `read` in a
thread, and calls `show` whenever it returns a new object. It shows a ValueError as the page's error message.
"""

from typing import Final

from nicegui import ui

from trizone.cluster.monitoring.kept_requests import KeptQuery
from trizone.cluster.monitoring.request_feed import WATCH_ACTION, RequestRecord
from trizone.console.model.request_tail import RequestTail, kept_row, request_row, shape_row
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.frame import PageFrame
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.widgets import (
    ActionButton,
    ModeSwitch,
    PauseButton,
    box,
    card,
    show_document,
    text,
    text_field,
)
from trizone.console.session import ConsoleSession
from trizone.errors import AccessError

POLL_S: Final = 0.5
KEPT_POLL_S: Final = 5.0
KEPT_SHOWN: Final = 100
"""The most slow or failed requests to fetch from each router."""
_NO_PERMISSION: Final = f"Watching requests needs an admin, or the permission {WATCH_ACTION}."
_EMPTY: Final = "Run your application, and its requests appear here."
_NO_MATCH: Final = "No request matches the filter. A table needs its exact name."
_NO_VALUES: Final = "Keys and values are not captured. To see them, start the cluster with --set capture_values=true."


async def requests_page(frame: PageFrame) -> None:
    """Draw the page. It also records while it is hidden, because its user is then running the application."""
    text("Requests", tag="h1")
    await RequestList(frame.session).follow(frame, while_hidden=True)
    await KeptList(frame.session).follow(frame)


class KeptList:
    """A card with the slow and failed requests that the routers keep, also from before the page was opened."""

    def __init__(self, session: ConsoleSession) -> None:
        self._session = session
        with card("Slow and failed requests"):
            with box("line"):
                self._id = text_field("Request id").props("debounce=300")
                self._slow = ui.checkbox("Only slow").props("dense")
            self._grid = CellGrid(
                ("Time (UTC)", "Operation", "User", "Where the time went", "Status"),
                "No router keeps such a request.",
                figures=("ms",),
                page_rows=8,
                row_of=kept_row,
                on_pick=lambda details: show_document("Request", details),
            )
            self._problems = text(classes="warn small")

    async def follow(self, frame: PageFrame) -> None:
        """Start the polls."""
        refresh = await frame.live(self._read, self._show, KEPT_POLL_S)
        self._id.on_value_change(refresh)
        self._slow.on_value_change(refresh)

    def _read(self) -> tuple[list[RequestRecord], list[str]]:
        query = KeptQuery(self._id.value.strip(), slow=bool(self._slow.value), limit=KEPT_SHOWN)
        try:
            return self._session.kept_requests(query)
        except AccessError:
            raise ValueError(_NO_PERMISSION) from None

    def _show(self, found: tuple[list[RequestRecord], list[str]]) -> None:
        records, problems = found
        self._grid.show(reversed(records))
        self._problems.text = " ".join(problems)


class RequestList:
    """A card with the latest requests, or with their totals by shape."""

    def __init__(self, session: ConsoleSession) -> None:
        self._tail = RequestTail(session.requests)
        with card("Live requests"):
            with box("line"):
                self._mode = ModeSwitch(("Latest", "By shape"), self._select)
                self._table = text_field("Only this table").on_value_change(self._filter)
                self._errors = ui.checkbox("Only errors").props("dense").on_value_change(self._filter)
                self._pause = PauseButton("push")
                ActionButton("Reset", self._reset)
            self._body = box("stack")
            self._missed = text("Some requests were missed.", "muted small")
            self._no_values = text(_NO_VALUES, "muted small")
            self._code = CodePanel(session.options, expanded=False)
        self._select("Latest")

    async def follow(self, frame: PageFrame, *, while_hidden: bool = False) -> None:
        """Start the polls."""
        await frame.live(self._read, lambda _: self._show(), POLL_S, while_hidden=while_hidden)

    def _select(self, mode: str) -> None:
        self._mode.select(mode)
        with self._body.clear():
            if mode == "Latest":
                self._grid = CellGrid(
                    ("Time (UTC)", "Operation", "Key and expression", "Status"),
                    _EMPTY,
                    figures=("Units", "ms"),
                    page_rows=12,
                    row_of=request_row,
                    on_pick=lambda details: show_document("Request", details),
                )
            else:
                self._grid = CellGrid(
                    ("Operation", "Shape"),
                    _EMPTY,
                    figures=("Requests", "Mean ms", "Mean units", "Cost per million", "Share of cost"),
                    row_of=lambda each: shape_row(each, self._tail.shapes),
                )
        self._filter()

    def _read(self) -> object:
        """Fetch new requests unless paused. A poll reaches only one of the routers, so several are due."""
        try:
            for _ in range(0 if self._pause.is_paused else self._tail.polls_due):
                self._tail.poll(self._table.value.strip(), errors=bool(self._errors.value))
        except AccessError:
            raise ValueError(_NO_PERMISSION) from None
        return self._tail.shapes  # a new list after each poll

    def _show(self) -> None:
        tail, table, errors = self._tail, self._table.value.strip(), bool(self._errors.value)
        self._grid.set_empty(_NO_MATCH if table else "No failed requests." if errors else _EMPTY)
        if self._mode.value == "Latest":
            self._grid.show(each for each in tail.records if each.matches(table or None, errors=errors))
        else:
            self._grid.show(
                each for each in tail.shapes if table in ("", each.part.table) and (each.errors or not errors)
            )
        self._missed.visible, self._no_values.visible = tail.missed, not tail.captures_values

    def _reset(self) -> None:
        self._tail.clear()
        self._show()

    def _filter(self) -> None:
        options = [f"--table={table}"] if (table := self._table.value.strip()) else []
        self._code.show_command("requests", "--verbose", *options, *(["--errors"] if self._errors.value else []))
        self._show()
