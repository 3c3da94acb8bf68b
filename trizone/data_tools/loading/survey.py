"""Finds the tables that an import's files define or fill, and decides each one's name and schema.

It writes nothing. Some rows name their table, as in a saved BatchWriteItem request. Others are *unnamed*, as in CSV,
and go to their file's *home*: the table that the file or a schema near it defines, or else the default table. A new
table's schema comes from --key, from a schema file, or from a definition in the data files.
"""

from collections import defaultdict
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Final

from trizone.data_tools.loading.loading import check_key_types, described, existing_schema
from trizone.data_tools.loading.options import ImportOptions
from trizone.data_tools.loading.reading import content_of, file_rows
from trizone.data_tools.loading.schema import checked_schema, read_schema, schema_with_keys
from trizone.data_tools.loading.sources import Source, natural_order
from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.item import KEY_NAME_SIZE_MAX
from trizone.errors import CommandError
from trizone.formats.json_wrappers import TABLES_MAX
from trizone.formats.rows import FileRow, Findings, Format
from trizone.formats.sheets.columns import is_number
from trizone.toolkit.client.router_client import RouterClient

SAMPLE_ROWS: Final = 100
SAMPLE_NAMES: Final = 10_000


class MissingKeyError(CommandError):
    """Neither the files nor the options name the key of a new table."""


@dataclass
class TableInFiles:
    """What the files say about one table. `types` has the attributes of its first rows that could be keys."""

    definition: TableSpec | None = None
    files: set[Path] = field(default_factory=set)
    types: dict[str, str] = field(default_factory=dict)
    rows: int = 0
    words: set[str] = field(default_factory=set)
    """The keys whose type is certain. Any other has only numeric CSV cells, so the user is told how to get type N."""

    def sample(self, row: FileRow, keys: tuple[str, ...], kind: Format) -> None:
        """Count a row, and learn from it if it is among the first."""
        self.rows += 1
        if not isinstance(row.item, dict) or self.rows > SAMPLE_ROWS:
            return
        for name, value in row.item.items():
            has_room = name in keys or (len(self.types) < SAMPLE_NAMES and len(name) <= KEY_NAME_SIZE_MAX)
            if not has_room or not isinstance(value, dict):
                continue
            if kinds := value.keys() & {"S", "N", "B"}:
                self.types.setdefault(name, min(kinds))
                if name in keys and not (kind == "CSV" and is_number(value.get("S", ""))):
                    self.words.add(name)

    def add(self, other: TableInFiles) -> None:
        """Merge the files and rows of `other` into this table."""
        self.files |= other.files
        self.types = other.types | self.types
        self.rows += other.rows
        self.words |= other.words


@dataclass
class TableToFill:
    """A table that the import writes to. `schema` is that of the existing table, or of the one to create."""

    name: str
    schema: TableSpec
    exists: bool
    found: TableInFiles


class FileSurvey:
    """Reads the start of each file to learn which tables the import defines and fills.

    `tables` has them by their names in the files, with "" for the rows that name none. `homes` maps a file to the table
    of such rows. `keys` is the key that is known before any file is read, if any. Only a file whose first rows name a
    table is read to its end. The methods raise CommandError, ApiError and OSError.
    """

    def __init__(self, client: RouterClient, source: Source, options: ImportOptions) -> None:
        self._client = client
        self._source = source
        self._options = options
        self._wanted = dict(filter(None, (options.key, options.sort_key)))
        """The attributes of --key and --sort-key, each with its type or an empty string."""
        self._given = read_schema(source.schema) if source.schema and not self._wanted else None
        """The schema in the schema file, unless --key overrides it."""
        self._given_name = self._given.name if self._given else ""
        self._default = self._given_name or source.name
        self.keys = tuple(self._wanted) or self._known_keys()
        self.tables: dict[str, TableInFiles] = defaultdict(TableInFiles)
        self.homes: dict[Path, str] = {}
        self._first_error = ""
        self._defined_in: dict[Path, list[str]] = defaultdict(list)
        """The tables that files without rows define, by folder."""
        self._read_files()

    def _read_files(self) -> None:
        """Fill `tables` and `homes`. An export has only one table, so its first files are enough."""
        source = self._source
        # Only a DynamoDB export has `counts`, the row counts from its manifest.
        files = source.files[:SAMPLE_ROWS] if source.counts else source.files
        unnamed = {path: self._read(path, kind) for path, kind in files}
        for path, found in unnamed.items():
            if found is not None:
                home = self.homes.setdefault(path, self._home(path))
                self.tables[home].add(found)
        self._warn_of_strays([path for path, found in unnamed.items() if found and found.types])
        if "" in self.tables and not self.tables[""].types and len(self.tables) > 1:
            del self.tables[""]  # only empty or broken files, which are reported with their rows
        if not source.counts:  # batch2 is applied before batch10
            source.files.sort(key=lambda each: natural_order(each[0]))

    def targets(self) -> dict[str, TableToFill | None]:
        """Choose and check the table to fill for each of `tables`. It is None if --name leaves that one out."""
        tables = dict(self.tables)
        chosen = self._options.name
        unnamed = tables.pop("", TableInFiles())
        # Rows without a home go to the default table. With --name, they join the only named table instead if they
        # come from its files.
        home = min(tables, default=self._default)
        joins_only_table = chosen and len(tables) == 1 and unnamed.files <= tables[home].files
        if unnamed.rows and not joins_only_table:
            home = self._default
        tables.setdefault(home, TableInFiles()).add(unnamed)
        if len(tables) == 1:
            if not chosen and self._given_name not in ("", home):
                problem = f"{self._source.schema} defines {self._given_name}, but the files name {home}"
                raise CommandError(f"{problem}; give --name the table to fill.")
            target = self._target(chosen or home, tables[home], self._given, is_only=True)
            return {home: target, "": target}
        if chosen and chosen not in tables:
            names = ", ".join(tables)[:500]
            raise CommandError(f"The files have the tables {names}; give --name one of them, or omit it.")
        # Of several tables, only one gets the schema file.
        schema_owner = chosen if chosen and self._given_name not in tables else self._default
        targets: dict[str, TableToFill | None] = {}
        for name, found in tables.items():
            if chosen and name != chosen:
                targets[name] = None
            else:
                given = self._given if name == schema_owner else None
                targets[name] = self._target(name, found, given, is_only=bool(chosen))
        if chosen:
            others = ", ".join(name for name in tables if name != chosen)
            self._source.reporter.warn(f"--name chooses one table, and leaves out {others}.")
        if self._default in targets:
            targets[""] = targets[self._default]
        return targets

    def _warn_of_strays(self, paths: list[Path]) -> None:
        """Warn of a file that goes into a table named after another file: it was probably meant for its own."""
        homes = {path: self.homes[path] or self._default for path in paths}
        named = {(path.parent, home) for path, home in homes.items() if path.name.partition(".")[0] == home}
        for path, home in homes.items():
            if (path.parent, home) in named and not path.name.startswith(home):
                advice = "for a table of its own, import it by itself"
                self._source.reporter.warn(f"{path}: it goes into the same table as the file named {home}; {advice}")

    def _known_keys(self) -> tuple[str, ...]:
        """Return the key attributes of the schema file or of the existing table, if there is either."""
        try:
            schema = self._given or described(self._client, self._options.name or self._default)
        except CommandError:  # the files may name their tables
            return ()
        return schema.keys.attributes if schema else ()

    def _read(self, path: Path, kind: Format) -> TableInFiles | None:
        """Survey one file, and return its unnamed rows, or None if it has only named rows and definitions."""
        findings = Findings()
        unnamed = TableInFiles(files={path})
        has_names = False
        with path.open("rb") as file:
            for row in file_rows(file, kind, self._options, findings, self.keys, {}):
                if row.table:
                    if row.table not in self.tables and len(self.tables) >= TABLES_MAX:
                        raise CommandError(f"The files name more than {TABLES_MAX} tables.")
                    self.tables[row.table].sample(row, self.keys, kind)
                    self.tables[row.table].files.add(path)
                    has_names = True
                    continue
                if row.error and not self._first_error:
                    cause = content_of(path).cause
                    self._first_error = f"{path} is {cause}" if cause else f"{path}:{row.line}: {row.error[:500]}"
                unnamed.sample(row, self.keys, kind)
                if unnamed.rows >= SAMPLE_ROWS and not has_names:
                    break
        for name, definition in findings.definitions.items():
            self._define(path, name, definition, is_alone=not has_names and not unnamed.rows)
        if len(findings.definitions) == 1:
            self.homes[path] = min(findings.definitions)
        return unnamed if unnamed.rows or not (has_names or findings.definitions) else None

    def _define(self, path: Path, name: str, definition: dict[str, Any], *, is_alone: bool) -> None:
        """Record a file's definition of a table. `is_alone` means that the file has no rows."""
        unnamed = definition | {"TableName": ""}  # --name may replace a name that is not valid
        found = self.tables[name]
        schema = checked_schema(unnamed, f"{path} ({name})" if name else str(path))
        if found.definition is not None and found.definition.table != schema.table:
            raise CommandError(f"{path} defines the table {name} differently than another file; import one.")
        found.definition = replace(schema, ttl_attribute=schema.ttl_attribute or schema.specified_ttl)
        if is_alone:
            self._defined_in[path.parent].append(name)
        else:
            found.files.add(path)

    def _home(self, path: Path) -> str:
        """Return the table with the file's name, or the only one that a schema file beside or above it defines."""
        for folder in path.parents:
            names = self._defined_in.get(folder)
            if not names:
                continue
            stem = path.name.partition(".")[0]
            if stem in names or stem == self._given_name:
                return stem
            return names[0] if len(set(names)) == 1 else ""
        return ""

    def _target(self, name: str, found: TableInFiles, given: TableSpec | None, *, is_only: bool) -> TableToFill:
        """Choose a table's schema. Among several tables, --key applies to those that have no other schema."""
        defined = found.definition
        if not defined and is_only and "" in self.tables:
            defined = self.tables[""].definition
        given = given or defined
        if self._wanted and (is_only or not (given or described(self._client, name))):
            given = self._keyed(name, found, defined)
        try:
            existing = existing_schema(self._client, name, given, append=self._options.append)
        except CommandError:
            if self._first_error and not found.types:  # another --name would not help
                raise CommandError(f"{self._first_error}.") from None
            raise
        if existing and given:
            check_key_types(name, existing, given, [key for key, kind in self._wanted.items() if not kind])
        if existing is None and given is not defined:
            for key, kind in self._wanted.items():
                if not kind and key in found.types.keys() - found.words:
                    self._source.reporter.warn(
                        f"The key {key!r} is stored as a string; for a number, name it as {key}:N."
                    )
        if schema := existing or given:
            return TableToFill(name, schema, existing is not None, found)
        if self._first_error and not found.types:
            raise CommandError(f"{self._first_error}.")
        if self._first_error:
            self._source.reporter.warn(self._first_error)
        names = ", ".join(found.types)[:500] or "none"
        whose = "the table's key" if is_only else f"the key of {name}"
        raise MissingKeyError(
            f"The files do not name {whose}; add --key NAME and perhaps --sort-key NAME, or --schema with "
            f"the output of aws dynamodb describe-table. Attributes: {names}."
        )

    def _keyed(self, name: str, found: TableInFiles, defined: TableSpec | None) -> TableSpec:
        """Return the schema that --key asks for.

        A key without a type gets that of the first rows. A definition with the same key is kept, with its indexes.
        """
        if defined is not None:
            keys = defined.keys.attributes
            types = defined.attribute_types
            has_same_names = keys[: len(self.keys)] == self.keys
            if has_same_names and all(kind in ("", types[key]) for key, kind in self._wanted.items()):
                return defined
            self._source.reporter.warn(
                f"The files define {name} with the key {', '.join(keys)}; --key replaces that and the indexes."
            )
        return schema_with_keys({key: kind or found.types.get(key, "S") for key, kind in self._wanted.items()})
