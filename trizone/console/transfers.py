"""Exports a search to a file, and imports a file."""

from collections.abc import Mapping
from pathlib import Path
from typing import Final

import orjson

from trizone.console.long_jobs import counted_as_long_job
from trizone.console.model.actions import ApiAction
from trizone.console.model.paging import all_items
from trizone.console.operations import check_table_id
from trizone.console.session import ConsoleSession
from trizone.data_tools.loading.options import ImportOptions
from trizone.data_tools.loading.worker import ImportJob, import_in_worker
from trizone.dynamo.definition.spec import TableSpec
from trizone.errors import CommandError
from trizone.formats.typed_csv import Column, columns_of, header_line, item_line
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.terminal.progress import ProgressEvent

CSV_COLUMNS_MAX: Final = 16_384
"""The most that Excel opens."""
REPORT_LINES_MAX: Final = 100
REPORT_LINE_LENGTH_MAX: Final = 500


class SearchExport:
    """Exports all results of a Query, Scan or SELECT.

    The whole file is written before its download starts, so a failure never looks like a short table.
    """

    def __init__(self, session: ConsoleSession, table: TableSpec, table_id: str, search: ApiAction) -> None:
        self.items = 0
        self._client = RouterClient(session.endpoint, session.variables)
        self._name, self._table_id, self._search = table.name, table_id, search
        self._columns: dict[Column, None] = dict.fromkeys(table.key().items())

    def write(self, folder: Path, suffix: str) -> Path:
        """Write a "json" or "csv" file, and return its path. Blocks; raises ApiError, ValueError and OSError.

        JSON lines are written first in both cases, since the columns of CSV are known only after the last item.
        """
        lines = folder / "items.json"
        with lines.open("wb") as file:
            for item in all_items(lambda each: self._client.call(each.operation, **each.request), self._search):
                file.write(orjson.dumps({"Item": item}) + b"\n")
                self.items += 1
                if suffix == "csv":
                    self._columns.update(dict.fromkeys(columns_of(item)))
                    if len(self._columns) > CSV_COLUMNS_MAX:
                        raise ValueError(f"The items need more than {CSV_COLUMNS_MAX:,} columns; export them as JSON")
        # Fail if the table was deleted and created again meanwhile.
        check_table_id(self._client.call("DescribeTable", TableName=self._name), self._table_id)
        return self._as_csv(lines) if suffix == "csv" else lines

    def _as_csv(self, lines: Path) -> Path:
        path, columns = lines.with_suffix(".csv"), list(self._columns)
        with lines.open("rb") as source, path.open("w", encoding="utf-8", newline="") as file:
            file.write(header_line(columns))
            file.writelines(item_line(columns, orjson.loads(line)["Item"]) for line in source)
        lines.unlink()
        return path

    def close(self) -> None:
        """Stop reading."""
        self._client.close()


def import_flags(options: Mapping[str, str], numbers: str, *, append: bool) -> list[str]:
    """Return the flags of `trizone table import` for a dialog's fields. `numbers` names columns, between commas."""
    words = [f"--{option}={value.strip()}" for option, value in options.items() if value.strip()]
    words += [f"--number={name.strip()}" for name in numbers.split(",") if name.strip()]
    return [*words, "--append"] if append else words


async def import_upload(session: ConsoleSession, file: Path, options: ImportOptions) -> tuple[bool, str]:
    """Import a file as the signed-in user, and return whether that was complete, and a report.

    The file must be in a temporary folder of its own. Cancelling the call kills the import's process.
    Raises ValueError if too many long jobs are running.
    """
    warnings: list[str] = []

    def note(event: ProgressEvent) -> None:
        if event.kind == "warning":  # the last one is kept, because it may say that the import stopped
            # Up to the limit this appends. Beyond it, "..." and the newest warning replace the excess.
            warnings[REPORT_LINES_MAX:] = ["...", event.text] if len(warnings) > REPORT_LINES_MAX else [event.text]

    variables = session.variables | {"AWS_CA_BUNDLE": session.options.ca_bundle}
    job = ImportJob(session.endpoint, variables, Path(file.name), options)
    try:
        with counted_as_long_job():
            result = await import_in_worker(job, file.parent, note)
        complete, lines = (
            result.complete,
            [line for table in result.tables for line in table.summary()] + warnings,
        )
    except CommandError as error:
        complete, lines = False, [*warnings, str(error)]
    return complete, "\n".join(line[:REPORT_LINE_LENGTH_MAX] for line in lines)
