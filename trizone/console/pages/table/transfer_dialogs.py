"""The dialogs that export and import items."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from nicegui import events, ui
from nicegui.elements.upload_files import FileUpload

from trizone.console.model.actions import ApiAction, TableDefinition
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.widgets import ActionButton, ProblemLine, box, sheet, text, text_field
from trizone.console.session import ConsoleSession
from trizone.console.transfers import SearchExport, import_words, run_import
from trizone.local.terminal import counted

PREFIX = "trizone-console-"


class ExportDialog:
    """Closing it stops the export. A finished file is kept until the page closes."""

    def __init__(self, session: ConsoleSession, table: TableDefinition, search: ApiAction) -> None:
        self._session, self._table, self._search = session, table, search
        with sheet("Export items") as self._dialog:
            text("Exports all pages of the last search. Importing either format gives the same items.")
            self._problem = ProblemLine()
            with box("line"):
                ActionButton("Download CSV", lambda: self._export("csv"), "primary").props("autofocus")
                ActionButton("Download JSON", lambda: self._export("json"), "primary")
                ActionButton("Close", self._dialog.close)
                self._progress = text(classes="muted").props("role=status")
            CodePanel(session.options).show(search)

    async def _export(self, suffix: str) -> None:
        export, client = SearchExport(self._session, self._table, self._search), self._dialog.client
        self._dialog.on_value_change(export.close)
        client.on_delete(export.close)
        timer = ui.timer(0.5, lambda: self._progress.set_text(f"Read {export.items:,} items…"))
        with self._problem.catching(), contextlib.closing(export), contextlib.ExitStack() as files:
            try:
                folder = files.enter_context(TemporaryDirectory(prefix=PREFIX))
                path = await asyncio.to_thread(export.write, Path(folder), suffix)
            finally:
                timer.cancel()
            if not self._dialog.is_deleted:
                client.on_delete(files.pop_all().close)
                self._progress.text = f"Exported {counted(export.items, 'item')}."
                ui.download.file(path, f"{self._table.name}.{suffix}")


class ImportDialog:
    """`done` runs after an import, which continues if the dialog closes."""

    def __init__(self, session: ConsoleSession, table: TableDefinition, done: Callable[[], Awaitable[None]]) -> None:
        self._session, self._table, self._done = session, table, done
        self._file: FileUpload | None = None
        self._name = "items.csv"
        with sheet("Import items") as dialog:
            text("Reads CSV, plain JSON and DynamoDB JSON. A row replaces the item with the same key.")
            upload = ui.upload(auto_upload=True, on_upload=self._choose).classes("hidden")
            upload.on("uploaded", upload.reset, []).on("failed", self._fail, [])
            with box("line"):
                choose = text("Choose a file", "button", "button").props("autofocus")
                choose.on("click", js_handler=f"() => getHtmlElement({upload.id}).querySelector('input').click()")
                self._chosen = text("No file chosen", "muted")
            with box("fields"):
                self._numbers = text_field("Number columns of plain CSV (a, b)").on_value_change(self._preview)
                self._encoding = text_field("Encoding, if not Unicode (cp1252)").on_value_change(self._preview)
            self._problem = ProblemLine()
            with box("line"):
                self._start = ActionButton("Import", self._import, "primary")
                ActionButton("Close", dialog.close)
            self._report = text(tag="pre").props("role=status tabindex=0")
            self._code = CodePanel(session.options)
        self._preview()

    def _words(self) -> list[str]:
        return import_words(self._table.name, self._name, self._encoding.value, self._numbers.value)

    def _preview(self) -> None:
        self._start.allow(self._file is not None)
        self._code.show_command(*self._words())

    def _choose(self, event: events.UploadEventArguments) -> None:
        self._file = event.file
        self._name = self._chosen.text = Path(event.file.name).name
        self._preview()

    def _fail(self) -> None:
        self._problem.text = "The upload failed. Check the free space of the temporary folder."

    async def _import(self) -> None:
        assert self._file is not None
        self._report.text, words = "Importing…", self._words()
        with self._problem.catching(), TemporaryDirectory(prefix=PREFIX) as folder:
            await self._file.save(Path(folder, self._name))
            complete, self._report.text = await run_import(self._session, Path(folder), words)
            if not complete:
                raise ValueError("Not everything was imported; see the report below.")
        await self._done()
