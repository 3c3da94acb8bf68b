"""Draws a table's Stream tab, which polls the stream and shows its newest records."""

import json
from typing import Final

from trizone.console.model import forms
from trizone.console.model.actions import ApiAction, Json
from trizone.console.model.stream_tail import StreamTail, record_row
from trizone.console.model.table_view import TableDetails
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.grid import CellGrid
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.widgets import PauseButton, box, show_document, text

POLL_S: Final = 0.5


async def stream_tab(header: TableHeader) -> None:
    """Draw the tab."""
    records = _RecordList(header)
    await header.frame.live(records.read, records.show, POLL_S)


class _RecordList:
    def __init__(self, header: TableHeader) -> None:
        self._session = header.session
        self._arn = ""
        self._tail: StreamTail | None = None
        self._shown: list[Json] = []
        with box("card"):
            with box("line"):
                text("Records", tag="h2")
                self._note = text(classes="muted small")
                with box("line push"):
                    self._pause = PauseButton()
                    header.form_button(forms.switch_stream)
            self._grid = CellGrid(
                ("Key", "Event", "Change", "Time"), "No records yet.", row_of=record_row, on_pick=self._open
            )
            self._code = CodePanel(header.session.options, expanded=False)
        header.watch(self._follow)

    def _follow(self, details: TableDetails) -> None:
        """Start a new reader when the table's stream changes. The ARN is empty while the stream is off."""
        self._pause.visible = bool(arn := details.stream_arn)
        if arn != self._arn:
            self._arn, self._tail = arn, StreamTail(self._session.send, arn) if arn else None
            if arn:
                self._code.show(ApiAction("DescribeStream", {"StreamArn": arn}))

    def read(self) -> list[Json]:
        """Poll the stream unless paused, and return the newest records. Runs in a thread."""
        if (tail := self._tail) is None:
            return []
        if not self._pause.is_paused:
            tail.poll()
        return tail.records

    def show(self, records: list[Json]) -> None:
        self._shown = records
        self._grid.show(records)
        if self._tail is None:
            self._note.text = "The stream is off."
        else:
            self._note.text = "Newest first." + (" Some were skipped to keep up." if self._tail.skipped else "")

    def _open(self, event_id: str) -> None:
        for record in (each for each in self._shown if each["eventID"] == event_id):
            show_document("Stream record", json.dumps(record, indent=2, ensure_ascii=False))
