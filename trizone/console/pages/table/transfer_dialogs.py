"""The dialogs that export, import and delete all items.

`dialog.client` is NiceGUI's object for the browser's page, and its `on_delete` fires when that is closed. A dialog's
value changes when the dialog closes. `_problem.catching()` shows an error instead of raising it.
"""

import contextlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from tempfile import TemporaryDirectory

from nicegui import events, ui
from nicegui.elements.upload_files import FileUpload

from trizone.console.long_jobs import run_long_job
from trizone.console.model.actions import ApiAction
from trizone.console.model.item_actions import scan_keys
from trizone.console.model.snippets import emptying_program
from trizone.console.model.table_forms import everywhere
from trizone.console.model.table_view import TableDetails
from trizone.console.operations import TableEmptying
from trizone.console.pages.code_panel import CodePanel
from trizone.console.pages.table.header import TableHeader
from trizone.console.pages.widgets import ActionButton, ProblemLine, box, sheet, text, text_field
from trizone.console.session import ConsoleSession
from trizone.console.transfers import SearchExport, import_flags, import_upload
from trizone.data_tools.loading.flags import parse_flags
from trizone.toolkit.terminal.text import counted

PREFIX = "trizone-console-"
_INTO_TABLE = "Reads CSV, plain JSON and DynamoDB JSON. A row replaces the item with the same key."
_NEW_TABLES = (
    "Reads a NoSQL Workbench model, a schema, an export as an archive, or items in CSV, JSON, Ion or Excel. "
    "Only items without a schema need a key."
)
_INCOMPLETE = (
    "The import failed or is incomplete; see the report below. For an option without a field, run the equivalent code."
)
_NEW_TABLE_OPTIONS = {
    "name": "Table name (empty: from the file)",
    "key": "Partition key (id, or id:N for numbers)",
    "sort-key": "Sort key (optional)",
}


class ExportDialog:
    """Downloads a search's results. Closing it stops the export. A finished file is kept until the page closes."""

    def __init__(self, session: ConsoleSession, details: TableDetails, search: ApiAction) -> None:
        self._table, self._table_id = details.definition, details.described["TableId"]
        self._session, self._search = session, search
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
        export, client = SearchExport(self._session, self._table, self._table_id, self._search), self._dialog.client
        self._dialog.on_value_change(export.close)
        client.on_delete(export.close)
        timer = ui.timer(0.5, lambda: self._progress.set_text(f"Read {export.items:,} items…"))
        with self._problem.catching(), contextlib.closing(export), contextlib.ExitStack() as files:
            try:
                folder = files.enter_context(TemporaryDirectory(prefix=PREFIX))
                path = await run_long_job(lambda: export.write(Path(folder), suffix))
            finally:
                timer.cancel()
            if not self._dialog.is_deleted:
                # The browser fetches the file later, so the page takes over the folder's removal.
                client.on_delete(files.pop_all().close)
                self._progress.text = f"Exported {counted(export.items, 'item')}."
                ui.download.file(path, f"{self._table.name}.{suffix}")


class EmptyDialog:
    """Deletes all items. Closing it stops the deletes. `done` runs when they end, for whatever reason."""

    def __init__(self, session: ConsoleSession, details: TableDetails, done: Callable[[], Awaitable[None]]) -> None:
        table, self._table_id = details.definition, details.described["TableId"]
        self._session, self._table, self._done = session, table, done
        with sheet("Empty table") as self._dialog:
            text(
                f"This deletes every item of {table.name}{everywhere(table)}. Each delete uses capacity, and reaches "
                "the stream and its triggers. Closing this dialog stops it.",
                "sentence",
            )
            self._name = text_field("Type its name to confirm").props("autofocus")
            self._problem = ProblemLine()
            with box("line"):
                start = ActionButton("Empty table", self._empty, "danger")
                ActionButton("Close", self._dialog.close)
                self._progress = text(classes="muted").props("role=status")
            CodePanel(session.options).show_code(emptying_program(scan_keys(table), session.options))
        self._name.on("keydown.enter.prevent", start.press, [])

    async def _empty(self) -> None:
        if self._name.value != self._table.name:
            self._problem.text = f"Type {self._table.name} to confirm"
            return
        emptying, client = TableEmptying(self._session, self._table, self._table_id), self._dialog.client
        self._dialog.on_value_change(emptying.close)
        client.on_delete(emptying.close)
        timer = ui.timer(0.5, lambda: self._progress.set_text(f"Deleted {emptying.deleted:,} items…"))
        with client.content:  # the user may close the dialog meanwhile
            with self._problem.catching(), contextlib.closing(emptying):
                try:
                    await run_long_job(emptying.run)
                finally:
                    timer.cancel()
                    self._progress.text = f"Deleted {counted(emptying.deleted, 'item')}."
            await self._done()


class ImportDialog:
    """Imports into the table of `header`, or without one creates those of the file.

    `done` runs after an import, which outlasts the dialog.
    """

    def __init__(
        self, session: ConsoleSession, header: TableHeader | None, done: Callable[[], Awaitable[None]]
    ) -> None:
        table = header.table if header else None
        self._session, self._header, self._table, self._done = session, header, table, done
        self._file: FileUpload | None = None
        self._name = "items.csv"
        with sheet("Import items" if table else "Table from a file") as dialog:
            text(_INTO_TABLE if table else _NEW_TABLES)
            upload = ui.upload(auto_upload=True, on_upload=self._choose).classes("hidden")
            upload.on("uploaded", upload.reset, []).on("failed", self._fail, [])
            with box("line"):
                choose = text("Choose a file", "button", "button").props("autofocus")
                choose.on("click", js_handler=f"() => getHtmlElement({upload.id}).querySelector('input').click()")
                self._chosen = text("No file chosen", "muted")
            with box("fields"):
                labels = ({} if table else _NEW_TABLE_OPTIONS) | {"encoding": "Encoding, if not UTF-8"}
                self._options = {name: text_field(each).on_value_change(self._preview) for name, each in labels.items()}
                self._numbers = text_field("Number columns of plain CSV (a, b)").on_value_change(self._preview)
            for name, each in (self._options | {"number": self._numbers}).items():
                each.props("hide-bottom-space").props["hint"] = f"--{name}"  # as the report calls it
            self._problem = ProblemLine()
            with box("line"):
                self._start = ActionButton("Import", self._import, "primary")
                ActionButton("Close", dialog.close)
            self._report = text(tag="pre").props("role=status tabindex=0")
            self._code = CodePanel(session.options)
        self._preview()

    def _flags(self) -> list[str]:
        """Return the fields as flags of `trizone table import`, for both the preview and the import itself."""
        options = {"name": self._table.name} if self._table else {}
        options |= {name: each.value for name, each in self._options.items()}
        return import_flags(options, self._numbers.value, append=self._table is not None)

    def _preview(self) -> None:
        self._start.allow(self._file is not None)
        self._code.show_command("table", "import", f"./{self._name}", *self._flags())

    def _choose(self, event: events.UploadEventArguments) -> None:
        self._file = event.file
        self._name = self._chosen.text = Path(event.file.name).name
        self._preview()

    def _fail(self) -> None:
        self._problem.text = "The upload failed. Check the free space of the temporary folder."

    async def _import(self) -> None:
        assert self._file is not None
        self._report.text = ""
        with self._problem.catching(), TemporaryDirectory(prefix=PREFIX) as folder:
            file, options = Path(folder, self._name), parse_flags(self._flags())
            if self._header is not None:
                await self._header.check_same_table()
            self._report.text = "Importing…"
            try:
                await self._file.save(file)
                complete, report = await import_upload(self._session, file, options)
            finally:
                self._report.text = ""
            self._report.text = report
            self._session.monitor.invalidate()
            if not complete:
                raise ValueError(_INCOMPLETE)
        await self._done()
