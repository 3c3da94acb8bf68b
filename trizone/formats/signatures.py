"""Identifies an import file by its first bytes, if its name shows no format or its first row cannot be read. Pure."""

import re
from typing import Final, NamedTuple

from trizone.cluster.runtime.text_decoding import searchable
from trizone.formats.rows import Format

START_BYTES: Final = 4_096


class FileSignature(NamedTuple):
    """A pattern for the start of a file, with either the file's `format` or the `cause` that prevents its import."""

    pattern: bytes
    format: Format | None = None
    cause: str = ""


_AS_JSON: Final = "repeat the command with --output json"
_MEMBER: Final = rb"(Items?|Count|ScannedCount|ConsumedCapacity|LastEvaluatedKey|NextToken|Responses|Table)"
CLI_YAML: Final = FileSignature(
    rb"\s*(---\s*)?(- )?%b:\s" % _MEMBER, cause=f"YAML, as the AWS CLI writes it; {_AS_JSON}"
)
SIGNATURES: Final = (
    FileSignature(
        rb"SQLite format 3\0",
        cause="an SQLite database, such as DynamoDB Local's; start that, and run trizone table copy --from its URL",
    ),
    FileSignature(
        rb"PK\x03\x04.{26}mimetypeapplication/vnd\.oasis", cause="an OpenDocument file; save it as .xlsx or CSV"
    ),
    FileSignature(rb"\xd0\xcf\x11\xe0", cause="an .xls workbook, or one with a password; save it as .xlsx or CSV"),
    FileSignature(
        rb"PAR1\x15|ORC[^\t\r -~]|Obj\x01",
        cause="Parquet, ORC or Avro; have its tool write JSON, or export the table to S3",
    ),
    FileSignature(rb"SEQ[\x01-\x06]", cause="a Hadoop SequenceFile; store the Hive table as TEXTFILE"),
    FileSignature(
        rb"BZh[1-9]1AY|\xfd7zXZ\0|7z\xbc\xaf|Rar!|\x89LZO", cause="packed in an unknown way; unpack it first"
    ),
    FileSignature(
        rb"(?:(?:---|#)[^\n]*+\n|\s)*+(AWSTemplateFormatVersion|Transform|Resources|service):",
        cause="a CloudFormation, SAM or Serverless template, which has no items; create its tables with your own tool",
    ),
    CLI_YAML,
    FileSignature(rb"\s*-{10,}\s*\|\s+\w+\s+\|", cause=f"a table of the AWS CLI; {_AS_JSON}"),
    FileSignature(
        rb"(None\t)?\d+\t\d+(\tNone)?\s*\n[A-Z]",
        cause=f"text of the AWS CLI, which has lost the names and types; {_AS_JSON}",
    ),
    FileSignature(rb"[\s\[]*\{\s*'[^'\n]*'\s*:", cause="printed by Python or JavaScript, and not JSON; use json.dump"),
    FileSignature(
        rb"[\s\[]*\{\s*%b\s*[:=]" % _MEMBER.replace(b"Items?", b"Items"), cause="a printed object; save JSON"
    ),
    FileSignature(rb"\s*(An error occurred \(|Unable to locate credentials)", cause="an error message of the AWS CLI"),
    FileSignature(rb"\xe0\x01\x00\xea|\s*\$ion_1_0", "ION"),
    # An object (possibly in arrays), an empty array, or a line from Hive, which has \x03 between a name and its value.
    FileSignature(rb"""\s*(\[\s*)*\{\s*["}]|\s*\[\s*\]|[^\x00-\x03\n]+\x03\{""", "DYNAMODB_JSON"),
)


def is_text(start: bytes) -> bool:
    """Return whether these first bytes are text or an importable format, rather than an archive or compressed data."""
    text = searchable(start)
    has_lines = re.search(rb"[\r\n]", text) and not re.search(rb"[\0-\x08]", text)
    return bool(has_lines or signature_of(start).format)


def signature_of(start: bytes) -> FileSignature:
    """Return the first signature that matches these bytes, or else one with neither a format nor a cause."""
    start = searchable(start)
    return next((each for each in SIGNATURES if re.match(each.pattern, start, re.DOTALL)), FileSignature(b""))
