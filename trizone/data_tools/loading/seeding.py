"""Loads a seed: the initial data of a cluster.

A seed is a folder whose files and subfolders, its *parts*, are each imported as by `trizone table import`. Or it is the
list of files that a project's template names. `seed_cluster` records the tables that it changes, so that the next start
can undo an unfinished seed.

That record is `BEGUN_FILE` in the data directory. A start without a seed turns it into `SERVED_FILE`: clients may have
written to the tables since, so they can no longer be deleted safely. `DONE_FILE` marks a complete seed.
"""

import shlex
from collections.abc import Collection, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import msgspec

from trizone.cluster.runtime.file_kinds import is_dir, is_file
from trizone.cluster.runtime.text_decoding import searchable
from trizone.cluster.runtime.text_files import decode_text
from trizone.cluster.system.files import sync_directory
from trizone.data_tools.loading.archives import ARCHIVE
from trizone.data_tools.loading.flags import parse_flags
from trizone.data_tools.loading.importing import import_path
from trizone.data_tools.loading.loading import HasItemsError, has_items
from trizone.data_tools.loading.options import ImportOptions
from trizone.data_tools.loading.seed_files import BEGUN_FILE, DONE_FILE, SERVED_FILE
from trizone.data_tools.loading.seen_keys import SeenKeys
from trizone.data_tools.loading.sources import FORMATS, may_have_rows, natural_order
from trizone.data_tools.loading.survey import MissingKeyError
from trizone.dynamo.errors import ApiError, suppress_api_errors
from trizone.errors import CommandError
from trizone.formats.json_items import BUFFERS_DIALECT
from trizone.formats.rows import SeedFile
from trizone.toolkit.client.dynamo_client import RetryCallback
from trizone.toolkit.client.router_client import RouterClient, client_error
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.local.data_directory import write_json
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import printable

type SeedFiles = Sequence[SeedFile]
"""The seed of a project."""

ONE_TABLE: Final = ("table.json", "schema.json", "manifest-summary.json", "AWSDynamoDB")
"""A folder with one of these is a table's dump, unless something else in it defines a table."""
SINGLE_WRITES: Final = ("PutItem", "UpdateItem", "DeleteItem")
"""An import sends these for the conditional writes and updates of a request file."""
HEAD_BYTES: Final = 1 << 16
SUFFIX: Final = ".options"
"""The suffix of the file with the flags for one part of a seed."""
OPTIONS_BYTES_MAX: Final = 1 << 16
NAMED_MAX: Final = 10
"""An error names this many of the parts that were not loaded."""


class SeedRecord(msgspec.Struct):
    """The tables that a seed has changed, each noted before the request."""

    created: set[str]
    updated: set[str]
    """Other tables that got single writes, which can neither be undone nor repeated."""
    empty: set[str] = msgspec.field(default_factory=set)
    """Other tables without items at the first attempt. Their rows are the seed's own, so it may write them again."""


class SeedClient(RouterClient):
    """A client that records in `file` which tables it changes.

    It refuses to write to the tables in `kept`. Other tables may get items from several files.
    """

    kept: Collection[str] = ()

    def __init__(self, endpoint: Endpoint, file: Path) -> None:
        super().__init__(endpoint)
        self._file = file
        self.record = SeedRecord(set(), set())

    def send(self, operation: str, request: Mapping[str, Any], on_retry: RetryCallback | None = None) -> bytes:
        """Record what the request will change, and send it. Also raises HasItemsError and OSError."""
        record = self.record
        table = request.get("TableName", "")
        written = [table] if operation in SINGLE_WRITES else []
        if operation == "BatchWriteItem":
            written = request["RequestItems"]
        for name in written:
            if name in self.kept:
                raise HasItemsError(f"The table {name} already has items; add --append to write the seed over them.")
        if operation == "CreateTable":
            record.created.add(table)
            self.save()
        elif operation in SINGLE_WRITES and table not in record.created and table not in record.updated:
            record.updated.add(table)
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


def seed_cluster(
    seed: Path,
    data: Path,
    endpoint: Endpoint,
    on_progress: ProgressCallback,
    *,
    append: bool,
    files: SeedFiles | None = None,
) -> None:
    """Load the seed for `trizone up`, after undoing an unfinished one. Raises CommandError, ApiError and OSError.

    With `files`, `seed` is the template that names them.
    """
    begun = data / BEGUN_FILE
    served = data / SERVED_FILE
    client = SeedClient(endpoint, begun)
    own: set[str] = set()  # tables that hold only the rows of an unfinished seed
    for file in filter(Path.exists, (served, begun)):
        own = _undo(client, file, on_progress)
    tables = _tables(client)
    filled = {name for name in tables if has_items(client, name)}
    if names := ", ".join(sorted(filled & own)):
        on_progress(ProgressEvent("warning", f"The rows that an unfinished seed has written stay in {names}."))
    filled -= own
    client.record.empty = tables - filled
    client.kept = () if append else filled
    client.save()
    served.unlink(missing_ok=True)
    load_seed(client, files or seed, on_progress, append=True)  # the client guards the tables with items
    write_json(data / DONE_FILE, {"seed": str(seed.absolute())})
    sync_directory(data)
    begun.unlink()


def load_seed(
    client: RouterClient, seed: Path | SeedFiles, on_progress: ProgressCallback, *, append: bool = False
) -> None:
    """Load a seed. Raises CommandError, which names the file.

    A project's tables may have items only with `append`. A folder is loaded whether or not its tables have items.
    """
    if not isinstance(seed, Path):
        for name in () if append else dict.fromkeys(each.table for each in seed):
            with suppress_api_errors("ResourceNotFoundException", "ValidationException"):
                if has_items(client, name):
                    advice = "add --append to write the seed over them"
                    raise HasItemsError(f"The table {name} already has items, so no seed was loaded; {advice}.", code=1)
        _load_parts(client, seed, on_progress)
        return
    try:
        parts = _parts_of(seed)
    except OSError as error:
        raise CommandError(printable(f"The seed {error.filename} cannot be read: {error.strerror}.")) from None
    if not parts:
        raise CommandError(f"The seed {seed} has no files that can be imported.")
    _load_parts(client, [SeedFile("", part) for part in parts], on_progress)


def _load_parts(client: RouterClient, parts: SeedFiles, on_progress: ProgressCallback) -> None:
    """Import each part, into its table if that has a name. An error ends the seed, and names the parts after it."""
    with closing(SeenKeys()) as seen:
        for at, part in enumerate(parts):
            try:
                _load_part(client, part, seen, on_progress)
            except CommandError as error:
                later = [str(each.path) for each in parts[at + 1 :]]
                if not later:
                    raise
                more = f" and {len(later) - NAMED_MAX} more" if len(later) > NAMED_MAX else ""
                left = f"The seed ends here, without {', '.join(later[:NAMED_MAX])}{more}."
                raise CommandError(printable(f"{str(error).rstrip('. ')}. {left}"), error.code) from None


def _load_part(client: RouterClient, file: SeedFile, seen: SeenKeys, on_progress: ProgressCallback) -> None:
    """Import one file or folder. A seed has no command line, so a warning or error says where its flags go.

    A project's file names its table, and is read as its plugin would read it.
    """
    table, part, has_buffers = file
    advice = f"A seed takes the options for {part.name} from a file {part.name}{SUFFIX} beside it."
    has_warned = False

    def watch(event: ProgressEvent) -> None:
        nonlocal has_warned
        has_warned |= event.kind == "warning"
        on_progress(event)

    try:
        options = _options_of(part)
        if table:
            options = replace(
                options, name=table, format=options.format or (BUFFERS_DIALECT if has_buffers else "json")
            )
        result = import_path(client, part, options, watch, seen)
    except (CommandError, ApiError) as error:
        cause = str(client_error(error) if isinstance(error, ApiError) else error)
        if isinstance(error, MissingKeyError) and table:
            cause = f"There is no table {table} for this seed."
        elif isinstance(error, MissingKeyError):
            cause += (
                f" In a seed, {part.name} fills the table of exactly that name: put its CreateTable request into "
                f"a JSON file beside it, or its options into {part.name}{SUFFIX}."
            )
        elif isinstance(error, CommandError) and not isinstance(error, HasItemsError):
            cause += f" {advice}"
        code = error.code if isinstance(error, CommandError) else 2
        raise CommandError(printable(f"{part}: {cause}"), code) from None
    if has_warned:
        on_progress(ProgressEvent("warning", advice))
    for each in result.tables:
        for line in each.summary():
            on_progress(ProgressEvent("step", line))
    if not result.complete:  # a test suite loads a folder without showing warnings
        cause = "The warnings name what is missing." if table else result.problem
        raise CommandError(printable(f"{part} is not completely loaded. {cause}"), code=1)


def _options_of(part: Path) -> ImportOptions:
    """Read the flags for a part from the file beside it. A part may always append. Raises CommandError."""
    file = Path(f"{part}{SUFFIX}")
    if is_dir(part) and (inner := next(part.rglob(f"*{SUFFIX}"), None)):
        raise CommandError(f"The folder is imported as a whole, so {inner.name} must become {file.name} beside it.")
    if not is_file(file):
        return ImportOptions(append=True)
    try:
        if file.stat().st_size > OPTIONS_BYTES_MAX:
            raise ValueError("it is larger than 64 KB")
        lines = [line for line in decode_text(file.read_bytes()).splitlines() if not line.lstrip().startswith("#")]
        options = parse_flags(shlex.split("\n".join(lines)))
    except (OSError, ValueError) as error:
        raise CommandError(f"{file.name} is not valid: {str(error).rstrip('.')}.") from None
    return replace(options, append=True, schema=options.schema and file.parent / options.schema)


def _parts_of(seed: Path) -> list[Path]:
    """Return the files and folders to import: first those that define tables, and each group in the order of names."""
    if is_file(seed):
        return [seed]
    ordered = sorted(sorted(seed.iterdir()), key=natural_order)
    entries = [path for path in ordered if not path.name.startswith((".", "~$", "__MACOSX"))]
    option_files = {Path(f"{path}{SUFFIX}") for path in entries}
    entries = [path for path in entries if path not in option_files]
    parts = [path for path in entries if is_dir(path) or _is_importable(path)]
    defining = [path for path in parts if _defines_tables(path)]
    if any(path.name in ONE_TABLE for path in entries) and all(path.name in ONE_TABLE for path in defining):
        return [seed]
    for path in sorted(set(entries) - set(parts)):
        if is_file(path) and may_have_rows(path):
            advice = "give it the extension of its format, or move it out of the seed"
            raise CommandError(printable(f"The seed cannot load {path}; {advice}."), code=1)
    return list(dict.fromkeys([*defining, *parts]))


def _is_importable(path: Path) -> bool:
    """Return whether a file's name is that of data or an archive. Raises CommandError for a stray options file."""
    if path.suffix == SUFFIX:
        raise CommandError(printable(f"The seed has no {path.stem} for {path}."))
    extensions = set(path.name.lower().split(".")[1:])
    return bool(extensions & FORMATS.keys() or ARCHIVE.fullmatch(path.name))


def _defines_tables(path: Path) -> bool:
    """Guess from the names and the first bytes whether a part defines a table."""
    if is_dir(path):
        return any(each.name in ONE_TABLE or (is_file(each) and _defines_tables(each)) for each in path.iterdir())
    if not is_file(path):
        return False
    if ARCHIVE.fullmatch(path.name):
        return True
    with path.open("rb") as file:
        head = searchable(file.read(HEAD_BYTES))
    return any(word in head for word in (b'"KeySchema"', b'"AttributeDefinitions"', b'"DataModel"'))


def _undo(client: RouterClient, file: Path, on_progress: ProgressCallback) -> set[str]:
    """Delete the tables that an unfinished seed has created, and return the others that hold only its rows.

    Raises CommandError if that is not safe or not enough.
    """
    try:
        record = msgspec.json.decode(file.read_bytes(), type=SeedRecord)
    except msgspec.DecodeError:
        raise CommandError(f"{file} does not hold what Trizone writes there.") from None
    tables = _tables(client)
    has_served = file.name == SERVED_FILE
    irreversible = (record.updated | record.created) if has_served else record.updated
    if stuck := tables & irreversible:
        cause = "the cluster has served since" if has_served else "it sent updates or conditional writes"
        raise CommandError(
            f"An unfinished seed has changed {', '.join(sorted(stuck))}, and cannot be undone because {cause}. Start "
            f"without the seed and delete those tables, or remove {file} to load the whole seed again with --append."
        )
    if created := tables & record.created:
        names = ", ".join(sorted(created))
        on_progress(ProgressEvent("warning", f"Deleting the tables that an unfinished seed has created: {names}."))
        _delete(client, created)
    return set() if has_served else record.empty


def _tables(client: RouterClient) -> set[str]:
    return set(client.listed("ListTables", "TableNames", "TableName"))


def _delete(client: RouterClient, names: set[str]) -> None:
    """Delete the tables, and wait until they are gone. One that is still being created refuses at first."""
    while names := names & _tables(client):
        for name in names:
            with suppress_api_errors("ResourceInUseException", "ResourceNotFoundException"):
                client.call("DeleteTable", TableName=name)
        client.pause(0.05)
