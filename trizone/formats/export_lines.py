"""The lines of an export's data files, full and incremental, in DynamoDB JSON and Ion text."""

import re
from collections.abc import Sequence
from functools import lru_cache
from typing import Literal, NamedTuple

import orjson

from trizone.dynamo.values import AttributeValue, Item, load

type ExportFormat = Literal["DYNAMODB_JSON", "ION"]

_IDENTIFIER = re.compile(r"(?!(null|true|false|nan)\Z)[A-Za-z_][A-Za-z0-9_]*")


class ItemChange(NamedTuple):
    """An item's net change in an incremental export. Key and images are canonical JSON; an absent image is empty."""

    time_us: int
    keys: bytes
    old: bytes
    new: bytes


type Records = Sequence[bytes | ItemChange]
"""Items as canonical JSON, or changes."""


def export_lines(records: Records, export_format: ExportFormat) -> bytes:
    """Encode each record as one line."""
    return b"".join(map(_ion_line if export_format == "ION" else _json_line, records))


def _json_line(record: bytes | ItemChange) -> bytes:
    if not isinstance(record, ItemChange):
        return b'{"Item":%b}\n' % record
    images = b""
    if record.old:
        images += b',"OldImage":' + record.old
    if record.new:
        images += b',"NewImage":' + record.new
    return b'{"Metadata":{"WriteTimestampMicros":{"N":"%d"}},"Keys":%b%b}\n' % (record.time_us, record.keys, images)


def _ion_line(record: bytes | ItemChange) -> bytes:
    if not isinstance(record, ItemChange):
        return f"$ion_1_0 {{Item:{_struct(load(record))}}}\n".encode()
    metadata = b'{"WriteTimestampMicros":{"N":"%d"}}' % record.time_us
    members = {"Keys": record.keys, "Metadata": metadata, "OldImage": record.old, "NewImage": record.new}
    change = _struct({name: {"M": load(member)} for name, member in members.items() if member})
    return f"$ion_1_0 {{Record:{change}}}\n".encode()


def _struct(item: Item) -> str:
    """Format an item as an Ion struct."""
    return "{" + ",".join([f"{_symbol(name)}:{_value(value)}" for name, value in item.items()]) + "}"


@lru_cache(maxsize=256)
def _symbol(name: str) -> str:
    """Format a name as an Ion symbol, in quotes unless it is an identifier."""
    if _IDENTIFIER.fullmatch(name):
        return name
    return "'" + orjson.dumps(name).decode()[1:-1].replace("'", "\\'") + "'"


def _value(value: AttributeValue) -> str:
    """Format a value as Ion text. A number is a decimal, which needs a point, and a set is an annotated list."""
    ((kind, content),) = value.items()
    match kind:
        case "S" | "BOOL":
            return orjson.dumps(content).decode()
        case "N":
            return str(content) if "." in content else f"{content}."
        case "B":
            return f"{{{{{content}}}}}"
        case "NULL":
            return "null"
        case "M":
            return _struct(content)
        case "L":
            return f"[{','.join(map(_value, content))}]"
    # Only the sets SS, NS and BS are left. The first letter is the type of their members.
    return f"$dynamodb_{kind}::[{','.join(_value({kind[0]: member}) for member in content)}]"


class RecordPage(NamedTuple):
    """A batch of records that an export has read from its table.

    `size` is their size by DynamoDB's rules. `position` is an opaque cursor from which reading resumes after them.
    `fraction` is the share of the export that has been read so far. Unless a page `is_verified`, it counts only once a
    later one is, and all up to there have the same `source`.
    """

    records: Records
    size: int
    position: bytes
    fraction: float
    source: bytes = b""
    is_verified: bool = True


class RecordsLostError(Exception):
    """The pages since the last verified one may lack records, and must be read again."""
