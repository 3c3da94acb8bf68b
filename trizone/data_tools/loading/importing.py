"""Imports the rows of a file, folder or archive into tables.

`sources` chooses the files, and `survey` reads their first rows to decide which tables they fill. This module then
creates the missing tables and writes all rows. A row's *route* is its table's name in the files, which --name may map
to another table. A file's *home* is the route of those rows that name no table.

`source.counts` has the manifest's row count for each file, so it is non-empty exactly for a DynamoDB export.
`Findings` collects what a parser notices beside the rows: warnings, table definitions and a next-page token. A row has
a `request` if it must be sent by itself, as an update or a conditional write must.
"""

from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing
from dataclasses import replace
from itertools import chain, islice
from pathlib import Path
from typing import Final

import orjson

from trizone.api.bulk_put import BulkWrite, put_of
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.data_tools.loading.archives import unpacked
from trizone.data_tools.loading.loading import ROUND_WRITES, BatchedWrite, SingleWrite, write_items
from trizone.data_tools.loading.options import ImportedTable, ImportOptions, ImportReporter, ImportResult
from trizone.data_tools.loading.reading import content_of, file_rows
from trizone.data_tools.loading.schema import check_same_table, create_table, table_id, warn_of_omitted
from trizone.data_tools.loading.seen_keys import SeenKeys
from trizone.data_tools.loading.sources import FORCED, Source, find_source
from trizone.data_tools.loading.survey import FileSurvey
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import canonical_value
from trizone.errors import CommandError
from trizone.formats.reader import missing_extra
from trizone.formats.rows import FileRow, Findings, Format
from trizone.formats.sheets.columns import columns_for
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.local.extras import needs_extra
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted

MESSAGE_LENGTH_MAX: Final = 1_000
SAMPLE_LENGTH: Final = 60
COLLISIONS_NAMED: Final = 5
"""So many colliding rows of each table are named, and the others counted."""


def import_path(
    client: RouterClient,
    path: Path,
    options: ImportOptions,
    on_progress: ProgressCallback,
    seen: SeenKeys | None = None,
) -> ImportResult:
    """Import the good rows of a file, folder or archive, and report the others. Raises CommandError and ApiError.

    `seen` has the rows of earlier imports that this one must not replace unnoticed.
    """
    if options.sort_key and (not options.key or options.key[0] == options.sort_key[0]):
        raise CommandError("--sort-key needs --key, with another attribute.")
    reporter = ImportReporter(on_progress)
    try:
        with unpacked(path, reporter.warn_incomplete) as content, ExitStack() as held:
            reporter.archive = (str(content), str(path))
            source = find_source(content, options.name, FORCED.get(options.format or ""), options.schema, reporter)
            for kind in {kind for _, kind in source.files}:
                if missing := missing_extra(kind):
                    raise CommandError(needs_extra(*missing))
            for flag in options.unused_by({kind for _, kind in source.files}):
                reporter.warn(f"{flag} is not used, because it is for another format than that of {path}.")
            return _Import(client, source, options, seen or held.enter_context(closing(SeenKeys()))).run()
    except OSError as error:
        raise CommandError(f"{error.filename or path} cannot be read: {error.strerror or error}.") from None
    except CommandError as error:
        error.args = (reporter.with_archive_path(str(error)),)
        raise
    finally:
        on_progress(NO_STATUS)


class _Import:
    """Reads the files once more after the survey, and writes their rows."""

    def __init__(self, client: RouterClient, source: Source, options: ImportOptions, seen: SeenKeys) -> None:
        self._client = client
        self._source = source
        self._options = options
        self._reporter = source.reporter
        self._survey = FileSurvey(client, source, options)
        self._routes = self._survey.targets()
        """The table to fill for each route, or None if --name leaves it out."""
        self._targets = {each.name: each for each in self._routes.values() if each}
        self._tables = {name: each.schema.table for name, each in self._targets.items()}
        self._ids = {name: table_id(client, name) for name, each in self._targets.items() if each.exists}
        self._counts = {
            name: ImportedTable(name, len(source.files if source.counts else each.found.files), not each.exists)
            for name, each in self._targets.items()
        }
        self._seen = seen
        self._collisions = Counter[str]()
        self._cursors: dict[str, tuple[Path, str]] = {}
        """For saved API responses, by route: a file, and its member that announces another page, if any."""
        self._has_bad_rows = False
        self._done_bytes = 0
        self._total_bytes = max(1, sum(path.stat().st_size for path, _ in source.files))

    def run(self) -> ImportResult:
        """Create the missing tables and write the rows. Nothing is created if all rows are bad."""
        self._check_columns()
        writes = self._writes()
        first = list(islice(writes, 1))
        if not first and self._has_bad_rows:
            raise CommandError("No row can be imported, so nothing was changed.", code=1)
        for target in self._targets.values():
            if not target.exists:
                create_table(self._client, target.name, target.schema)
                self._ids[target.name] = table_id(self._client, target.name)
                warn_of_omitted(target.name, target.schema, self._reporter.on_progress)
        checked = self._to_same_tables(chain(first, writes))
        write_items(self._client, list(self._targets), checked, self._reporter.on_progress)
        for name in self._counts:
            check_same_table(self._client, name, self._ids[name])
        self._report_gaps()
        return ImportResult(list(self._counts.values()), self._reporter.complete, self._reporter.problem)

    def _report_gaps(self) -> None:
        """Report what the tables lack although each row was written."""
        report = self._reporter.warn_incomplete
        for path, member in self._cursors.values():
            if member:
                advice = "add them, or remove that member"
                report(f"{path}: the response has a {member}, so later pages are missing; {advice}")
        for name, count in self._collisions.items():
            report(
                f"The table {name} lacks {counted(count, 'row')} that a different row with the same key has replaced. "
                "Choose a --key and --sort-key that tell them apart, or add --keep-last."
            )
        for name, target in self._targets.items():
            if self._source.lacks_full_export and not (target.exists and self._options.append):
                advice = "import a full export first, and then these with --append"
                report(f"There is no full export, so {name} has only the changed items; {advice}.")
            if not target.exists and target.schema.specified_ttl and not target.schema.ttl_attribute:
                advice = "to let items expire, call it TimeToLiveDescription and set TimeToLiveStatus to ENABLED"
                report(f"{self._source.schema}: its TimeToLiveSpecification is not applied to {name}; {advice}")

    def _to_same_tables(self, writes: Iterator[BatchedWrite | SingleWrite]) -> Iterator[BatchedWrite | SingleWrite]:
        """Yield the writes. Requests only name their table, so check once per round that it was not recreated."""
        checked: set[str] = set()
        for count, write in enumerate(writes):
            if count % ROUND_WRITES == 0:
                checked.clear()
            name = write.table if isinstance(write, BatchedWrite) else write.body["TableName"]
            if name not in checked:
                check_same_table(self._client, name, self._ids[name])
                checked.add(name)
            yield write

    def _check_columns(self) -> None:
        """Raise CommandError if no row has a column that an option names: a misspelled --number would go unnoticed."""
        options = self._options
        given = {"--json": options.json, "--boolean": options.boolean, "--number": options.number}
        unseen = {name: option for option, names in given.items() for name in names}
        if not unseen:
            return
        named = set(unseen)
        has_items = False
        for path, kind in self._source.files:
            for row in self._rows(path, kind, Findings(), literally=True):
                if isinstance(row.item, dict):
                    has_items = True
                    unseen = {name: each for name, each in unseen.items() if not columns_for(name, row.item, named)}
                    if not unseen:
                        return
        if has_items:
            known = {name.lower(): name for each in self._targets.values() for name in each.found.types}
            name = min(unseen)
            hint = suggestion(known.get(closest(name, known) or ""))
            raise CommandError(f"No row has a value for {name!r}; give {unseen[name]} once for each column.{hint}")

    def _rows(self, path: Path, kind: Format, findings: Findings, *, literally: bool = False) -> Iterator[FileRow]:
        """Yield the rows of a file, and report the progress. `literally` ignores the options' column types."""
        home = self._routes.get(self._survey.homes.get(path, ""))
        options = self._options
        table = self._tables[home.name] if home and (path in self._survey.homes or self._source.counts) else None
        keys = table.keys.attributes if table else self._survey.keys
        types = table.attribute_types if table else {}
        if literally:
            options = replace(options, number=(), boolean=(), json=())
        with path.open("rb") as file:
            for count, row in enumerate(file_rows(file, kind, options, findings, keys, types)):
                if count % ROUND_WRITES == 0 and not literally:
                    written = sum(each.rows for each in self._counts.values())
                    fraction = (self._done_bytes + file.tell()) / self._total_bytes
                    self._reporter.on_progress(ProgressEvent("status", f"{written:,} items", fraction))
                yield row

    def _writes(self) -> Iterator[BatchedWrite | SingleWrite]:
        """Yield the write of each good row in all files, and report the bad rows."""
        for path, kind in self._source.files:
            findings = Findings()
            count = 0
            home = self._survey.homes.get(path, "")
            needs_sample = bool(self._options.encoding) and kind != "XLSX"
            has_header = bool(self._options.header) and kind == "CSV"
            for count, row in enumerate(self._rows(path, kind, findings), 1):
                if count == 1 and (row.error or kind == "CSV"):
                    cause = content_of(path).cause  # what the file is, if it has a format that cannot be imported
                    if cause and row.error:
                        self._skip(path, FileRow(1, error=f"The file is {cause}"), self._name_for(home))
                        break
                    if cause:
                        findings.note("content", 0, f"The file looks like {cause}")
                route = row.table or home
                # Skip the tables that --name leaves out, but report a broken JSON row, whose table is unknown.
                may_be_any_table = row.error and not row.table and kind == "DYNAMODB_JSON"
                is_left_out = route in self._routes and self._routes[route] is None
                if is_left_out and not may_be_any_table:
                    continue
                if write := self._write(path, row, route, findings):
                    # With --header, the names are not from the file.
                    if needs_sample and (sample := _first_non_ascii([*row.item.values()] if has_header else row.item)):
                        needs_sample = False
                        sentence = self._reporter.with_archive_path(f"{path}:{row.line} was read as {sample!r}.")
                        self._counts[self._name_for(route)].samples.append(sentence)
                    yield write
            self._done_bytes += path.stat().st_size
            self._report(path, count, findings, home)

    def _write(self, path: Path, row: FileRow, route: str, findings: Findings) -> BatchedWrite | SingleWrite | None:
        """Count a row and return its write. Return None for a bad row, which it reports, and for an outdated change."""
        name = self._name_for(route)
        if not name and not row.error:
            row.error = f"The row is for {route or 'no table'}, unlike the file's first rows; import it by itself"
        try:
            put = None if row.error else put_of(self._tables[name], row.item)
            if put and row.deleted and len(row.item) > len(self._tables[name].keys.attributes):
                put = None
                row.error = "The key to delete has attributes that are not part of the table's key"
        except ApiError as error:
            put = None
            row.error = error.message + _advice(row.item, self._tables[name].keys.attributes)
        if put is None:
            self._skip(path, row, name)
            return None
        counts = self._counts[name]
        counts.rows += 1
        self._check_key(path, row, name, put, findings)
        if row.time and self._seen.is_outdated(name, put.key, row.time):
            return None
        if row.deleted and not self._source.incremental:
            counts.deletes += 1
        if row.request is None:
            return BatchedWrite(name, put, row.deleted)

        def refused(error: ApiError) -> None:
            counts.rows -= 1
            if row.deleted:
                counts.deletes -= 1
            row.error = error.message
            self._skip(path, row, name)

        operation, body = row.request
        return SingleWrite(operation, body | {"TableName": name}, refused)

    def _check_key(self, path: Path, row: FileRow, name: str, put: BulkWrite, findings: Findings) -> None:
        """Report a row that replaces a different one, unless it is a change of that very item."""
        keys = self._tables[name].keys.attributes
        if row.key_names and set(row.key_names) != set(keys):
            problem = f"The change is for the key {', '.join(row.key_names)[:500]}, which {name} does not have"
            findings.note_loss("key", row.line, f"{problem}, so items may be missing or outdated; use that key")
        if row.deleted or row.request or row.key_names or row.time:
            self._seen.forget(name, put.key)
        elif self._seen.collides(name, put.key, put.item) and not self._options.keep_last:
            self._collisions[name] += 1
            if self._collisions[name] <= COLLISIONS_NAMED:
                key = orjson.dumps({each: row.item[each] for each in keys}).decode()[:MESSAGE_LENGTH_MAX]
                self._reporter.warn_incomplete(
                    f"{path}:{row.line}: The row replaces a different one with the key {key}"
                )

    def _name_for(self, route: str) -> str:
        target = self._routes.get(route)
        return target.name if target else ""

    def _skip(self, path: Path, row: FileRow, name: str) -> None:
        self._has_bad_rows = True
        if name:
            self._counts[name].bad_rows += 1
        self._reporter.warn_incomplete(f"{path}:{row.line}: {row.error[:MESSAGE_LENGTH_MAX]}")

    def _report(self, path: Path, count: int, findings: Findings, home: str) -> None:
        """Report the findings in a file of `count` rows."""
        for kind, (line, text) in findings.notes.items():
            report = self._reporter.warn_incomplete if kind in findings.losses else self._reporter.warn
            report(f"{path}:{line}: {text}" if line else f"{path}: {text}")
        for name in findings.definitions.keys() - self._survey.tables.keys() - {""}:
            problem = f"the definition of {name} is ignored after so many items"
            self._reporter.warn_incomplete(f"{path}: {problem}; put it first")
        if findings.late_table not in ("", self._name_for(home)) and not self._options.name:
            problem = f"its items are not in {findings.late_table[:255]}, because that name comes after so many of them"
            self._reporter.warn_incomplete(f"{path}: {problem}; put TableName first, or add --name")
        # Once any file holds a table's last page, its pages count as complete.
        has_last_page = home in self._cursors and not self._cursors[home][1]
        if findings.cursor is not None and not has_last_page:
            self._cursors[home] = path, findings.cursor
        if (expected := self._source.counts.get(path, count)) != count:
            self._reporter.warn_incomplete(f"{path}: it has {counted(count, 'row')}, and its manifest says {expected}")
        elif not count and not findings.definitions and path not in self._source.counts:
            self._reporter.warn(f"{path}: the file is empty: it has no rows")


def _first_non_ascii(value: object) -> str:
    """Return the first name or string in a value that is not ASCII, or "". A long one is cut around that character."""
    if isinstance(value, str):
        if value.isascii():
            return ""
        start = max(0, next(at for at, each in enumerate(value) if not each.isascii()) - SAMPLE_LENGTH // 2)
        return value[start : start + SAMPLE_LENGTH]
    if isinstance(value, dict):
        value = list(chain.from_iterable(value.items()))
    members = value if isinstance(value, list) else []
    return next(filter(None, map(_first_non_ascii, members)), "")


def _advice(item: object, keys: tuple[str, ...]) -> str:
    """Name the attribute that is not valid, or the one that is a key but for its case."""
    if not isinstance(item, dict):
        return ""
    for name, value in item.items():
        try:
            canonical_value(value)
        except ApiError:
            return f" (in {name[:200]!r})"
    missing = {key.casefold() for key in keys if key not in item}
    found = [name for name in item if name.casefold() in missing]
    return f"; it has {found[0]!r}, and names are case-sensitive" if found else ""
