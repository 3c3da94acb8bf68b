"""Small files of rows, and their reader."""

import io
import json

from trizone.formats.reader import read_rows
from trizone.formats.rows import Findings, ReadOptions

JSON = "DYNAMODB_JSON"
ITEM = {"id": {"S": "1"}, "city": {"S": "Zürich"}}
LINE = json.dumps({"Item": ITEM}).encode() + b"\n"


def read(data, kind, **options):
    """The item or the error of each line."""
    file = io.BytesIO(data if isinstance(data, bytes) else data.encode())
    rows = read_rows(file, ReadOptions(format=kind, keys=("id",), **options))
    return {row.line: row.error or row.item for row in rows if row}


def findings_of(data, kind, keys=("id",), **options):
    """The rows as the command reads them, and what else it finds."""
    file, findings = io.BytesIO(data if isinstance(data, bytes) else data.encode()), Findings()
    rows = read_rows(file, ReadOptions(format=kind, keys=keys, lenient=True, **options), findings)
    return list(filter(None, rows)), findings
