"""`trizone table import`."""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from itertools import islice
from pathlib import Path
from typing import Any, Final

import orjson

from trizone.cli.table_files.progress import clear_progress, show_progress, warn
from trizone.cli.table_files.schema import Schema, create_table, read_schema, schema_of, schema_with_keys
from trizone.cli.table_files.sources import FORMATS, Source, find_source
from trizone.client.router_client import RouterClient
from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.dynamo.errors import ApiError
from trizone.dynamo.item import KEY_NAME_SIZE_MAX
from trizone.dynamo.table import ScalarType, Table
from trizone.errors import CommandError
from trizone.formats.reader import missing_library, read_rows
from trizone.formats.rows import FileRow, ReadOptions
from trizone.formats.streams import NOT_UTF8, compression_of
from trizone.local.terminal import counted, printable
from trizone.router.jobs.bulk_writes import put_of

CONNECTIONS: Final = 8
REQUEST_WRITES: Final = 25
ROUND_WRITES: Final = 1_000
ROUND_BYTES: Final = 8 << 20
SAMPLE_ROWS: Final = 100
SAMPLE_NAMES: Final = 10_000
MESSAGE_LENGTH_MAX: Final = 1_000


def import_table(client: RouterClient, arguments: argparse.Namespace) -> int:
    """Import the good rows and report the others. Returns the exit code; raises CommandError and ApiError."""
    if arguments.sort_key and (not arguments.key or arguments.key[0] == arguments.sort_key[0]):
        raise CommandError("--sort-key needs --key, with another attribute.")
    try:
        source = find_source(arguments.folder, arguments.name, FORMATS.get(arguments.format), arguments.schema)
        return _import(client, _Input(source, arguments), arguments)
    except OSError as error:
        raise CommandError(
            printable(f"{error.filename or arguments.folder} cannot be read: {error.strerror}.")
        ) from None
    finally:
        clear_progress()


def _import(client: RouterClient, files: _Input, arguments: argparse.Namespace) -> int:
    for kind in {kind for _, kind in files.source.files}:
        if advice := missing_library(kind):
            raise CommandError(f"{advice}.")
    given = files.schema()
    name = arguments.name or (given and given.request.get("TableName")) or files.source.name
    existing = _existing(client, name, given, append=arguments.append)
    if (schema := existing or given) is None:
        names = printable(", ".join(files.sample(())))[:500] or "none"
        raise CommandError(
            "The files do not name the table's key; add --key NAME and perhaps --sort-key NAME, or --schema with "
            f"the output of aws dynamodb describe-table. Attributes: {names}."
        )
    if existing and given:
        _check_key_types(name, existing.table, given.table, arguments)
    files.check_number_columns(schema.table.keys.attributes)
    rounds = files.rounds(schema.table)
    first = next(rounds)
    if not first and files.errors:
        raise CommandError("No row can be imported, so nothing was changed.", code=1)
    if existing is None:
        create_table(client, name, schema)
    _write(client, name, first, rounds)
    clear_progress()
    skipped = f"; skipped {counted(files.errors, 'bad row')}" if files.errors else ""
    print(
        f"Imported {counted(files.good, 'row')} from {counted(len(files.source.files), 'file')} into {name}{skipped}."
    )
    items = client.call("DescribeTable", TableName=name)["Table"]["ItemCount"]
    if items < files.good and not files.source.incremental and not schema.ttl_attribute:
        warn(f"The table has {counted(items, 'item')}: of the rows with the same key, it keeps the last.")
    return 1 if files.errors or files.source.damaged else 0


def _existing(client: RouterClient, name: str, given: Schema | None, *, append: bool) -> Schema | None:
    try:
        schema = schema_of(client.call("DescribeTable", TableName=name))
    except ApiError as error:
        if error.type == "ResourceNotFoundException":
            return None
        if error.type == "ValidationException":
            raise CommandError(f"{name!r} is no table name; give --name 3 to 255 letters, digits, _ . or -.") from None
        raise
    if given is not None and given.table.keys != schema.table.keys:
        raise CommandError(f"The table {name} exists with another key; choose another --name.")
    if not append and client.call("Scan", TableName=name, Limit=1, Select="COUNT", ConsistentRead=True)["Count"]:
        raise CommandError(f"The table {name} already has items; choose another --name, or add --append.")
    return schema


def _check_key_types(name: str, existing: Table, given: Table, arguments: argparse.Namespace) -> None:
    """A type from an option or a schema file must match the table's. One guessed from the rows need not."""
    guessed = {key for key, kind in filter(None, (arguments.key, arguments.sort_key)) if not kind}
    for key in existing.keys.attributes:
        actual, wanted = existing.attribute_types[key], given.attribute_types[key]
        if actual != wanted and key not in guessed:
            raise CommandError(f"The key {key!r} of {name} has the type {actual}, not {wanted}; choose another --name.")


class _Input:
    """The rows of a source. `good` and `errors` count those that `rounds` has read."""

    def __init__(self, source: Source, arguments: argparse.Namespace) -> None:
        self.source = source
        self._arguments = arguments
        self.good = self.errors = 0

    def schema(self) -> Schema | None:
        """From the options or from a schema file. A key without a type gets that of the first rows."""
        keys = dict(filter(None, (self._arguments.key, self._arguments.sort_key)))
        if not keys:
            return None if self.source.schema is None else read_schema(self.source.schema)
        sample = self.sample(tuple(keys))
        return schema_with_keys({name: kind or sample.get(name, "S") for name, kind in keys.items()})

    def sample(self, keys: tuple[str, ...]) -> dict[str, str]:
        """The attributes of the first rows that could be keys, with their types."""
        types: dict[str, str] = {}
        for _, row in islice(self._rows(keys, {}), SAMPLE_ROWS):
            for name, value in row.item.items() if isinstance(row.item, dict) else ():
                has_room = name in keys or (len(types) < SAMPLE_NAMES and len(name) <= KEY_NAME_SIZE_MAX)
                if has_room and isinstance(value, dict) and (kinds := value.keys() & {"S", "N", "B"}):
                    types.setdefault(name, min(kinds))
        return types

    def check_number_columns(self, keys: tuple[str, ...]) -> None:
        """A misspelled --number would import its column as strings. Raises CommandError."""
        unseen, has_items = set(self._arguments.number), False
        for _, row in self._rows(keys, {}) if unseen else ():
            if isinstance(row.item, dict):
                unseen, has_items = unseen - row.item.keys(), True
                if not unseen:
                    return
        if has_items:
            hint = printable(suggestion(closest(min(unseen), self.sample(keys))))
            raise CommandError(f"No row has a value for {min(unseen)!r}; give --number once for each column.{hint}")

    def rounds(self, table: Table) -> Iterator[list[Any]]:
        """Lists of write requests with distinct keys. Only the last may be empty."""
        writes, length = {}, 0
        found: Counter[Path] = Counter()
        for path, row in self._rows(table.keys.attributes, table.attribute_types):
            found[path] += 1
            try:
                write = None if row.error else put_of(table, row.item)
            except ApiError as error:
                write, row.error = None, error.message
            if write is None:
                self.errors += 1
                advice = " (name its --encoding, such as cp1252)" if NOT_UTF8 in row.error else ""
                warn(f"{path}:{row.line}: {row.error[:MESSAGE_LENGTH_MAX]}{advice}")
                continue
            request = b'{"DeleteRequest":{"Key":%b}}' if row.deleted else b'{"PutRequest":{"Item":%b}}'
            writes[write.key] = orjson.Fragment(request % write.item)
            self.good += 1
            if (length := length + len(write.item)) >= ROUND_BYTES or len(writes) >= ROUND_WRITES:
                yield [writes[key] for key in sorted(writes)]  # so that most requests reach one partition
                writes, length = {}, 0
        for path, _ in self.source.files:
            if (expected := self.source.counts.get(path, found[path])) != found[path]:
                self.source.doubt(f"{path}: it has {counted(found[path], 'row')}, and its manifest says {expected}")
        yield list(writes.values())

    def _rows(self, keys: tuple[str, ...], types: dict[str, ScalarType]) -> Iterator[tuple[Path, FileRow]]:
        numbers: dict[str, ScalarType] = dict.fromkeys(self._arguments.number, "N")
        done, total = 0, sum(path.stat().st_size for path, _ in self.source.files)
        for path, kind in self.source.files:
            with path.open("rb") as file:
                options = ReadOptions(
                    format=kind,
                    compression=compression_of(file.peek(4)),
                    delimiter=self._arguments.delimiter,
                    types=numbers | types,
                    keys=keys,
                    encoding=self._arguments.encoding,
                    lenient=True,
                )
                for count, row in enumerate(filter(None, read_rows(file, options))):
                    if count % ROUND_WRITES == 0:
                        show_progress((done + file.tell()) / max(1, total), self.good)
                    yield path, row
                done += file.tell()


def _write(client: RouterClient, name: str, writes: list[Any], rounds: Iterator[list[Any]]) -> None:
    """Send each round while the next is read. Rounds do not overlap, so the last row of a key wins."""
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        try:
            while writes:
                sent: list[Future[None]] = [
                    pool.submit(_write_batch, client, {name: writes[at : at + REQUEST_WRITES]})
                    for at in range(0, len(writes), REQUEST_WRITES)
                ]
                writes = next(rounds, [])
                for future in sent:
                    future.result()
        except BaseException:
            client.close()
            warn(f"The import stopped, and {name} is incomplete. Repeat the command with --append to complete it.")
            raise


def _write_batch(client: RouterClient, requests: dict[str, list[Any]]) -> None:
    while requests := client.call("BatchWriteItem", RequestItems=requests)["UnprocessedItems"]:
        client.pause(0.2)
