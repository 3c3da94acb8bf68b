"""Decides which files of a folder are imported, and in which order.

A folder may hold DynamoDB exports (full or incremental, each with a summary and a manifest of its files), an export of
Data Pipeline, or plain data files. Start reading at `find_source`.
"""

import hashlib
import re
from base64 import b64encode
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path, PurePosixPath
from typing import Final

import msgspec

from trizone.cluster.runtime.file_kinds import is_dir, is_file
from trizone.cluster.runtime.text_decoding import searchable
from trizone.cluster.runtime.text_files import FILE_BYTES_MAX, TextError, decode_text, read_limited
from trizone.data_tools.loading.archives import ARCHIVE
from trizone.data_tools.loading.options import DIALECTS, ImportReporter
from trizone.data_tools.loading.reading import content_of, damage_in
from trizone.data_tools.loading.schema import SCHEMA_FILE
from trizone.errors import CommandError
from trizone.formats.json_items import BUFFERS_DIALECT
from trizone.formats.manifests import FILES, NAME_LETTERS, SUMMARY, data_files
from trizone.formats.rows import Format
from trizone.formats.signatures import CLI_YAML
from trizone.toolkit.terminal.progress import ProgressEvent

FORMATS: Final[dict[str, Format]] = {
    "csv": "CSV",
    "tsv": "CSV",
    "json": "DYNAMODB_JSON",
    "jsonl": "DYNAMODB_JSON",
    "ndjson": "DYNAMODB_JSON",
    "ion": "ION",
    "xlsx": "XLSX",
    "xlsm": "XLSX",
}
"""The format for each file extension."""
FORCED: Final[dict[str, Format]] = {
    **FORMATS,
    **dict(zip(DIALECTS, ("CSV", "DYNAMODB_JSON", "DYNAMODB_JSON"), strict=True)),
    BUFFERS_DIALECT: "DYNAMODB_JSON",
}
"""The format for each value of --format."""
DUMP_SCHEMA: Final = "schema.json"
PIPELINE_MANIFEST: Final = "manifest"
FILES_BYTES_MAX: Final = 64 << 20
"""The size limit of manifest-files.json, which has about 250 bytes for each file."""
_STARTED: Final = "_started"
_MANIFESTS: Final = (FILES, "manifest-files.md5", "manifest-summary.md5")
"""An export gets these just before its summary."""
_MD5: Final = re.compile(rb"[A-Za-z0-9+/]{22}==|[0-9a-f]{32}")
_EXPORTED_NAME: Final = re.compile(rf"\b[a-z2-7]{{{2 * NAME_LETTERS}}}\b")
"""Matches the generated name of an export's data file."""
_COMPANION: Final = re.compile(
    r"(readme|licen[cs]e|notice|changelog)(\.txt)?|makefile|dockerfile|thumbs\.db|desktop\.ini|_success"
    r"|.*\.(md|rst|html|pdf|png|jpe?g|svg|md5|sha\d+|crc|log|options|sh|bat|ps1|py|[cm]?js|ts|toml|ya?ml|tf)",
    re.IGNORECASE,
)
"""Matches the names of documents, scripts, settings and checksums, which often lie beside data."""


@dataclass
class Source:
    """The files to import, with the table's default name and its schema file.

    `counts` has the number of records that a manifest gives for each file. It is empty except for DynamoDB exports.
    """

    reporter: ImportReporter
    name: str
    schema: Path | None
    files: list[tuple[Path, Format]] = field(default_factory=list)
    incremental: bool = False
    lacks_full_export: bool = False
    counts: dict[Path, int] = field(default_factory=dict)


class _Summary(msgspec.Struct, rename="camel"):
    """An export's manifest-summary.json. Its times are ISO 8601 in UTC, which sort as text."""

    table_arn: str
    output_format: Format
    table_id: str = ""
    export_time: str = ""
    export_from_time: str = ""
    export_to_time: str = ""
    item_count: int | None = None

    def __post_init__(self) -> None:
        if not self.export_time and not self.export_to_time:
            raise ValueError("it has neither exportTime nor exportToTime")

    @property
    def name(self) -> str:
        return self.table_arn.rpartition("/")[2]


class _PipelineEntry(msgspec.Struct):
    url: str
    mandatory: bool = True


class _PipelineManifest(msgspec.Struct):
    entries: list[_PipelineEntry]


def find_source(
    path: Path, name: str | None, forced: Format | None, schema: Path | None, reporter: ImportReporter
) -> Source:
    """Choose a folder's exports if it has any, and otherwise its data files. Raises CommandError and OSError.

    Compressed files are verified, and damaged ones are left out.
    """
    reporter.on_progress(ProgressEvent("status", "Checking the files"))
    source = _chosen_files(path, name, forced, schema, reporter)
    source.files = [(file, kind) for file, kind in source.files if _is_intact(file, reporter)]
    if not source.files and not reporter.complete:
        raise CommandError("No file can be imported, so nothing was changed.", code=1)
    return source


def _is_intact(path: Path, reporter: ImportReporter) -> bool:
    if damage := damage_in(path):
        reporter.warn_incomplete(f"{path}: {damage}; none of its rows is imported")
    return not damage


def _chosen_files(
    path: Path, name: str | None, forced: Format | None, schema: Path | None, reporter: ImportReporter
) -> Source:
    """Choose the files at `path`. `name`, `forced` and `schema` come from --name, --format and --schema."""
    path.stat()  # raises OSError if it is missing
    if path.name in (SUMMARY, FILES) or _is_pipeline_manifest(path):
        path = path.parent
    if not is_dir(path):
        kind = _single_file_format(path, forced)
        return Source(reporter, path.name.partition(".")[0], schema, [(path, kind)])
    files = _files_in(path)
    decode = msgspec.json.Decoder(_Summary).decode
    summaries = {file.parent: _read(file, decode, reporter) for file in files if file.name == SUMMARY}
    written = {file.parent for file in files if file.name in _MANIFESTS}
    started = {file.parent for file in files if file.name == _STARTED}
    for folder in sorted((written | started) - summaries.keys()):
        if not summaries:
            raise CommandError(f"The export {folder} is unfinished: it has no {SUMMARY}.")
        if folder in written:
            reporter.warn_incomplete(f"{folder}: skipped, because its {SUMMARY} is missing")
        elif folder > max(summaries):  # an export's name begins with its time
            reporter.warn_incomplete(f"{folder}: the newest export is unfinished; wait for it, or delete it")
        else:
            reporter.warn(f"{folder}: skipped, because the export is unfinished")
    if summaries:
        return _exports(path, summaries, name, schema, reporter)
    source = Source(reporter, path.resolve().name, schema or _schema_in(path))
    schemas = {each.resolve() for each in (schema, _schema_in(path)) if each}
    files = [file for file in files if file.resolve() not in schemas]
    if not forced and any(_text_format_of(file) and not _is_schema(file, DUMP_SCHEMA) for file in files):
        _add_files(source, files, _text_format_of)
    elif manifests := list(filter(_is_pipeline_manifest, files)):
        _add_pipeline_export(source, manifests, files)
    else:  # tools such as Hive write data files without an extension
        _add_files(source, files, lambda file: forced or _format_of(file) or content_of(file).format)
    if not source.files:
        raise CommandError(f"The folder {path} has no export, and no CSV, JSON, Ion or .xlsx files.")
    return source


def _single_file_format(path: Path, forced: Format | None) -> Format:
    """Return the format of a file that is imported by itself. Raises CommandError if it has none."""
    if not is_file(path):
        raise CommandError(f"{path} is not a regular file; save its content to one.")
    kind = forced or _format_of(path) or content_of(path).format
    if kind:
        return kind
    if damage := damage_in(path):
        raise CommandError(f"{path}: {damage}.")
    if cause := content_of(path).cause:  # describes a recognised format that cannot be imported
        raise CommandError(f"{path} is {cause}.")
    raise CommandError(f"The format of {path} is unknown; save it as CSV, JSON, Ion or .xlsx, or add --format.")


def natural_order(path: Path) -> list[str]:
    """Return a sort key that puts batch2 before batch10."""
    return [re.sub("[0-9]+", lambda digits: digits[0].zfill(64), part) for part in path.parts]


def _files_in(folder: Path) -> list[Path]:
    """List the files below a folder, without hidden files, Excel's lock files and macOS's archive metadata."""
    files = []
    for path in sorted(folder.iterdir()):
        if not path.name.startswith((".", "~$", "__MACOSX")):
            if is_file(path):
                files.append(path)
            elif is_dir(path) and not folder.resolve().is_relative_to(path.resolve()):  # a link may form a cycle
                files += _files_in(path)
    return files


def _format_of(path: Path) -> Format | None:
    name = path.name.lower().removesuffix(".gz").removesuffix(".zst").removesuffix(".zstd")
    return FORMATS.get(name.rpartition(".")[2])


def _text_format_of(path: Path) -> Format | None:
    """Return the format of a text file. A workbook beside text files is often their original, so it gets none."""
    kind = _format_of(path)
    return None if kind == "XLSX" else kind


def _add_files(source: Source, files: list[Path], format_of: Callable[[Path], Format | None]) -> None:
    """Add the files to which `format_of` gives a format, and report the others that may have rows."""
    for file in files:
        if kind := format_of(file):
            source.files.append((file, kind))
        elif may_have_rows(file) and _is_intact(file, source.reporter):
            source.reporter.warn_incomplete(f"{file}: skipped, because {_why_skipped(file)}")


def may_have_rows(path: Path) -> bool:
    """Return whether skipping a file may lose rows: it is neither empty, nor a document, script or template."""
    if _COMPANION.fullmatch(path.name):
        return content_of(path) is CLI_YAML
    return path.stat().st_size > 0


def _why_skipped(path: Path) -> str:
    if cause := content_of(path).cause:
        return f"it is {cause}"
    if _format_of(path) or content_of(path).format or ARCHIVE.fullmatch(path.name):
        return "of its extension; import it by itself, or move it out of the folder"
    return "its format is unknown; give it the extension of its format, or move it out of the folder"


def _is_pipeline_manifest(path: Path) -> bool:
    is_small = path.name == PIPELINE_MANIFEST and is_file(path) and path.stat().st_size < 16 << 20
    return is_small and b'"DynamoDB-export"' in searchable(path.read_bytes())


def _add_pipeline_export(source: Source, manifests: list[Path], files: list[Path]) -> None:
    """Add the files of an export of Data Pipeline or EMR."""
    if len(manifests) > 1:
        folders = ", ".join(str(each.parent) for each in manifests)[:1_000]
        raise CommandError(f"There are several exports of Data Pipeline; import one of {folders}.")
    for entry in _read(manifests[0], msgspec.json.Decoder(_PipelineManifest).decode, source.reporter).entries:
        path = manifests[0].parent / PurePosixPath(entry.url).name
        if is_file(path):
            source.files.append((path, "DYNAMODB_JSON"))
        elif entry.mandatory:
            raise CommandError(f"The export is incomplete: {path} is missing.")
    for file in sorted(set(files) - {path for path, _ in source.files} - {manifests[0]}):
        if _is_schema(file, DUMP_SCHEMA):
            source.files.append((file, "DYNAMODB_JSON"))
        elif file.name != "_SUCCESS":
            source.reporter.warn(f"{file}: skipped, because the manifest does not list it")


def _schema_in(*folders: Path) -> Path | None:
    return next((folder / SCHEMA_FILE for folder in folders if _is_schema(folder / SCHEMA_FILE, SCHEMA_FILE)), None)


def _is_schema(path: Path, name: str) -> bool:
    """Return whether the file has this name and looks like a schema."""
    is_small = path.name == name and is_file(path) and path.stat().st_size < 1 << 20
    return is_small and b"KeySchema" in searchable(path.read_bytes())


def _exports(
    root: Path, summaries: dict[Path, _Summary], name: str | None, schema: Path | None, reporter: ImportReporter
) -> Source:
    """Choose the newest full export, and the incremental ones after it."""
    # --name selects among the exported tables. If it matches none, it only names the destination.
    summaries = {folder: each for folder, each in summaries.items() if each.name == name} or summaries
    tables = {each.table_arn: f"{folder} ({each.name})" for folder, each in summaries.items()}
    if len(tables) > 1:
        raise CommandError(f"{root} has exports of several tables; import one of {', '.join(tables.values())}.")
    base_folder, base = max(summaries.items(), key=lambda each: each[1].export_time)
    source = Source(reporter, base.name, schema or _schema_in(base_folder, root))
    reached = base.export_time  # the time that the chosen exports cover; empty without a full export
    for path in dict.fromkeys(folder / SCHEMA_FILE for folder in (base_folder, root)):
        if source.schema is None and is_file(path):
            source.reporter.warn_incomplete(f"{path}: skipped, because it is broken: it has no KeySchema")
    if reached:
        listed = _add_export(source, base_folder / FILES, base_folder / "data", base)
        _add_unlisted(source, base_folder / "data", listed)
    else:
        source.lacks_full_export = True
    for folder, each in sorted(summaries.items(), key=lambda each: each[1].export_from_time):
        if each.export_to_time > reached and each.table_id != base.table_id:
            problem = "it is of another table with this name; import it with a full export of that table"
            source.reporter.warn_incomplete(f"{folder}: skipped, because {problem}")
        elif each.export_to_time > reached:
            if reached and reached < each.export_from_time:
                problem = f"no export has the changes from {reached} to {each.export_from_time}"
                source.reporter.warn_incomplete(f"{folder}: {problem}; export that period")
            elif each.export_from_time < reached:  # it has no line for an item that was added and deleted within it
                source.reporter.warn_incomplete(
                    f"{folder}: it begins at {each.export_from_time}, before the export that ends at {reached}, so "
                    "items may keep an outdated state; export again from that time"
                )
            _add_export(source, folder / FILES, folder.resolve().parent / "data", each)
            source.incremental = True
            reached = each.export_to_time
    return source


def _add_unlisted(source: Source, data: Path, listed: set[Path]) -> None:
    """Add the user's own files from an export's folder, and skip copies and leftovers of exports.

    The user's files come first, so that they replace no exported row.
    """
    exported = source.files
    source.files = []
    # A copy or leftover has a generated name, or contains the beginning of an exported file's name.
    starts = {file.name[:NAME_LETTERS] for file, _ in exported}
    for file in sorted(set(_files_in(data)) - listed - {file for file, _ in exported}):
        if _EXPORTED_NAME.search(file.name) or any(start in file.name for start in starts):
            source.reporter.warn(f"{file}: skipped, because the manifest does not list it")
        else:
            _add_files(source, [file], _text_format_of)
    for file, _ in source.files:
        source.reporter.warn(f"{file}: not part of the export, so it only adds items that the export lacks")
    source.files += exported


def _add_export(source: Source, manifest: Path, data: Path, summary: _Summary) -> set[Path]:
    """Add and verify the files that a manifest lists, and return their paths, also those of skipped ones.

    Only the last part of an object's key counts, because people download exports without their prefix.
    """
    entries = _read(manifest, data_files, source.reporter)
    kind = summary.output_format
    listed = sum(entry.item_count for entry in entries)
    if summary.item_count is not None and listed < summary.item_count:
        raise CommandError(f"The export is incomplete: {manifest} lists {listed} of its {summary.item_count} items.")
    paths = [data / PurePosixPath(entry.key).name for entry in entries]
    for entry, path in zip(entries, paths, strict=True):
        unpacked = path.with_suffix("")  # the user may have decompressed it
        source.counts[path] = source.counts[unpacked] = entry.item_count
        if is_file(path):
            with path.open("rb") as file:
                digest = hashlib.file_digest(file, lambda: hashlib.md5(usedforsecurity=False)).digest()
            if b64encode(digest).decode() == entry.md5_checksum:
                source.files.append((path, kind))
            else:
                problem = "its checksum differs from the manifest's; if you have edited it, unpack it"
                source.reporter.warn_incomplete(f"{path}: skipped, because {problem}")
        elif is_file(unpacked):
            source.files.append((unpacked, kind))
        elif entry.item_count:
            raise CommandError(f"The export is incomplete: {path} is missing.")
    return set(paths)


def _read[T](path: Path, decode: Callable[[bytes], T], reporter: ImportReporter) -> T:
    """Decode a manifest, and compare it with the checksum beside it, if there is one."""
    content = read_limited(path, FILE_BYTES_MAX if path.name == SUMMARY else FILES_BYTES_MAX)
    try:
        text = decode_text(content).encode()
        manifest = decode(text)
    except (msgspec.DecodeError, TextError, RecursionError) as error:
        raise CommandError(f"The manifest {path} is not valid: {error}.") from None
    checksum = path.with_suffix(".md5")
    expected = _MD5.match(read_limited(checksum)) if is_file(checksum) else None
    if expected:
        # Editors and Git change the encoding and the line ends, which does no harm.
        digests = [hashlib.md5(each, usedforsecurity=False).digest() for each in (content, text, text.rstrip())]
        if not any(expected[0] in (b64encode(each), each.hex().encode()) for each in digests):
            reporter.warn_incomplete(f"{path}: it does not match {checksum.name}; if you have edited it, delete that")
    return manifest
