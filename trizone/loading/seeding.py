"""Loads a seed: a folder whose files and subfolders are each imported as by `trizone table import`."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from pathlib import Path
from typing import Any, Final

import msgspec

from trizone.cli.table_loading.seed_options import SUFFIX, options_of
from trizone.client.dynamo_client import RetryCallback
from trizone.client.router_client import RouterClient, client_error
from trizone.client.target import Endpoint
from trizone.cluster.system.files import sync_directory
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.launcher.seed import BEGUN_FILE, DONE_FILE, SERVED_FILE
from trizone.loading.archives import ARCHIVE
from trizone.loading.importing import import_path, summary
from trizone.loading.loading import HasItemsError
from trizone.loading.sources import FORMATS, natural_order
from trizone.local.data_directory import write_json
from trizone.local.progress import warn
from trizone.local.terminal import printable

ONE_TABLE: Final = ("table.json", "schema.json", "manifest-summary.json", "AWSDynamoDB")
"""A folder with one of these is a table's dump, unless something else in it defines a table."""
SINGLE_WRITES: Final = ("PutItem", "UpdateItem", "DeleteItem")
"""An import sends these for the conditional writes and updates of a request file."""
HEAD_BYTES: Final = 1 << 16


class SeedRecord(msgspec.Struct):
    """The tables that a seed has changed, each noted before the request."""

    created: set[str]
    updated: set[str]
    """Other tables that got single writes, which can neither be undone nor repeated."""
    empty: set[str] = msgspec.field(default_factory=set)
    """Other tables without items at the first attempt. Their rows are the seed's own, so it may write them again."""


class SeedClient(RouterClient):
    """Keeps its record in `file`, and refuses to write to `kept`. Other tables may get items from several files."""

    kept: Collection[str] = ()

    def __init__(self, endpoint: Endpoint, file: Path) -> None:
        super().__init__(endpoint)
        self._file, self.record = file, SeedRecord(set(), set())

    def send(self, operation: str, request: Mapping[str, Any], on_retry: RetryCallback | None = None) -> bytes:
        """Also raises HasItemsError and OSError."""
        record, table = self.record, request.get("TableName", "")
        written = [table] if operation in SINGLE_WRITES else []
        for name in request["RequestItems"] if operation == "BatchWriteItem" else written:
            if name in self.kept:
                raise HasItemsError(f"The table {name} already has items; add --append to write the seed over them.")
        if operation == "CreateTable" or (written and table not in record.created and table not in record.updated):
            (record.updated if written else record.created).add(table)
            self.save()
        try:
            return super().send(operation, request, on_retry)
        except ApiError as error:
            if operation == "CreateTable" and error.status < 500:  # someone else may have been quicker
                record.created.remove(table)
                self.save()
            raise

    def save(self) -> None:
        """Write the record durably."""
        write_json(self._file, msgspec.to_builtins(self.record))
        sync_directory(self._file.parent)


def seed_cluster(seed: Path, data: Path, endpoint: Endpoint, *, append: bool) -> None:
    """Load the seed for `trizone up`, after undoing an unfinished one. Raises CommandError, ApiError and OSError."""
    begun, served = data / BEGUN_FILE, data / SERVED_FILE
    client = SeedClient(endpoint, begun)
    own: set[str] = set()
    for file in filter(Path.exists, (served, begun)):
        own = _undo(client, file)
    tables = _tables(client)
    filled = {name for name in tables if _has_items(client, name)}
    if begun_before := filled & own:
        warn(f"The rows that an unfinished seed has written stay in {', '.join(sorted(begun_before))}.")
    filled -= own
    client.record.empty, client.kept = tables - filled, () if append else filled
    client.save()
    served.unlink(missing_ok=True)
    load_seed(client, seed)
    write_json(data / DONE_FILE, {"seed": str(seed.absolute())})
    sync_directory(data)
    begun.unlink()


def load_seed(client: RouterClient, seed: Path, report: Callable[[str], None] = warn) -> None:
    """Load all of it, whether or not its tables have items. Raises CommandError, which names the file."""
    try:
        parts = _parts_of(seed, report)
    except OSError as error:
        raise CommandError(printable(f"The seed {error.filename} cannot be read: {error.strerror}.")) from None
    if not parts:
        raise CommandError(f"The seed {seed} has no files that can be imported.")
    filled: dict[str, Path] = {}
    for part in parts:
        advice = f"A seed takes the options for {part.name} from a file {part.name}{SUFFIX} beside it."
        try:
            result = import_path(client, part, options_of(part), report=report)
        except (CommandError, ApiError) as error:
            cause = str(client_error(error) if isinstance(error, ApiError) else error)
            if "--key" in cause:
                cause += (
                    f" In a seed, {part.name} fills the table of exactly that name: put its CreateTable request into "
                    f"a JSON file beside it, or its options into {part.name}{SUFFIX}."
                )
            elif " --" in cause and not isinstance(error, HasItemsError):
                cause += f" {advice}"
            raise CommandError(printable(f"{part}: {cause}")) from None
        if any(" --" in warning for warning in result.warnings):
            report(advice)
        if not result.complete:
            raise CommandError(printable(f"{part} is not completely valid. {' '.join(result.warnings[:1])}"))
        for table in result.tables:
            report(summary(table))
            if table.rows and (first := filled.setdefault(table.name, part)) != part:
                report(f"{first.name} and {part.name} both fill {table.name}; of rows with one key, the later wins.")


def _parts_of(seed: Path, report: Callable[[str], None]) -> list[Path]:
    """In the order of their names, but first those that define tables."""
    if seed.is_file():
        return [seed]
    ordered = sorted(sorted(seed.iterdir()), key=natural_order)
    entries = [path for path in ordered if not path.name.startswith((".", "~$", "__MACOSX"))]
    described = {Path(f"{path}{SUFFIX}") for path in entries}
    entries = [path for path in entries if path not in described]
    parts = [path for path in entries if path.is_dir() or _is_importable(path)]
    defining = [path for path in parts if _defines_tables(path)]
    if any(path.name in ONE_TABLE for path in entries) and all(path.name in ONE_TABLE for path in defining):
        return [seed]
    for path in sorted({*entries} - {*parts}):
        report(f"{path}: skipped, because its extension is not that of a format")
    return list(dict.fromkeys([*defining, *parts]))


def _is_importable(path: Path) -> bool:
    if path.suffix == SUFFIX:
        raise CommandError(printable(f"The seed has no {path.stem} for {path}."))
    return bool({*path.name.lower().split(".")[1:]} & FORMATS.keys() or ARCHIVE.fullmatch(path.name))


def _defines_tables(path: Path) -> bool:
    """A guess from the names and the first bytes."""
    if path.is_dir():
        return any(each.name in ONE_TABLE or (each.is_file() and _defines_tables(each)) for each in path.iterdir())
    if not path.is_file() or ARCHIVE.fullmatch(path.name):
        return path.is_file()
    with path.open("rb") as file:
        head = file.read(HEAD_BYTES).replace(b"\0", b"")  # for UTF-16
    return any(word in head for word in (b'"KeySchema"', b'"AttributeDefinitions"', b'"DataModel"'))


def _undo(client: RouterClient, file: Path) -> set[str]:
    """Delete the tables that an unfinished seed has created, and return the others that hold only its rows.

    Raises CommandError if that is not safe or not enough.
    """
    try:
        record = msgspec.json.decode(file.read_bytes(), type=SeedRecord)
    except msgspec.DecodeError:
        raise CommandError(f"{file} does not hold what Trizone writes there.") from None
    tables, has_served = _tables(client), file.name == SERVED_FILE
    if stuck := tables & (record.updated | record.created if has_served else record.updated):
        cause = "the cluster has served since" if has_served else "it sent updates or conditional writes"
        raise CommandError(
            f"An unfinished seed has changed {', '.join(sorted(stuck))}, and cannot be undone because {cause}. Start "
            f"without the seed and delete those tables, or remove {file} to load the whole seed again with --append."
        )
    if created := tables & record.created:
        warn(f"Deleting the tables that an unfinished seed has created: {', '.join(sorted(created))}.")
        _delete(client, created)
    return set() if has_served else record.empty


def _tables(client: RouterClient) -> set[str]:
    return set(client.listed("ListTables", "TableNames", "TableName"))


def _has_items(client: RouterClient, name: str) -> bool:
    return bool(client.call("Scan", TableName=name, Limit=1, Select="COUNT", ConsistentRead=True)["Count"])


def _delete(client: RouterClient, names: set[str]) -> None:
    """A table that is still being created refuses at first."""
    while names := names & _tables(client):
        for name in names:
            try:
                client.call("DeleteTable", TableName=name)
            except ApiError as error:
                if error.type not in ("ResourceInUseException", "ResourceNotFoundException"):
                    raise
        time.sleep(0.05)
