"""Reads items from Amazon Ion, text or binary. Sets are lists with the annotation `$dynamodb_SS`, `_NS` or `_BS`."""

from __future__ import annotations

import codecs
import io
from base64 import b64encode
from decimal import Decimal
from typing import Any

from amazon.ion import simpleion
from amazon.ion.exceptions import IonException
from amazon.ion.simple_types import IonPyBool, IonPyNull

from trizone.dynamo.values import AttributeValue
from trizone.router.formats.rows import (
    RECORD_BYTES_MAX,
    RECORD_TOO_LARGE,
    FileError,
    FileRow,
    ReadOptions,
    Rows,
    row_of,
)

_MODEL = simpleion.IonPyValueModel
_SETS = {f"$dynamodb_{kind}": kind for kind in ("SS", "NS", "BS")}


def ion_rows(content: io.BufferedReader, options: ReadOptions) -> Rows:
    """One row for each top-level value. Raises FileError at a syntax error."""
    if content.peek(3).startswith(codecs.BOM_UTF8):
        content.read(3)
    source = _Source(content)
    try:
        values = simpleion.load(
            source,
            single_value=False,
            parse_eagerly=False,
            text_buffer_size_limit=1 << 20,
            value_model=_MODEL.MAY_BE_BARE | _MODEL.SYMBOL_AS_TEXT | _MODEL.STRUCT_AS_STD_DICT,
        )
        for number, value in enumerate(values, 1):
            source.length = 0
            yield _row(number, value, options)
    except (IonException, ValueError, ArithmeticError, SystemError) as error:
        raise source.error or FileError(f"Invalid Ion: {str(error).strip()}") from error
    if source.error:
        raise source.error


class _Source:
    """Bounds the length of a value, and keeps the error that the Ion parser would replace with its own."""

    def __init__(self, content: io.BufferedReader) -> None:
        self._content = content
        self.length = 0
        self.error: Exception | None = None

    def read(self, count: int) -> bytes:
        try:
            if self.length > RECORD_BYTES_MAX:
                raise FileError(RECORD_TOO_LARGE)
            self.length += count
            return self._content.read(count)
        except (FileError, OSError) as error:
            self.error = error
            return b""


def _row(number: int, value: Any, options: ReadOptions) -> FileRow:
    if isinstance(value, dict) and value.keys() == {"Record"}:
        value = value["Record"]
    try:
        return row_of(number, value, options, lambda item: _tagged(item).get("M", ""))
    except (ValueError, RecursionError) as error:
        return FileRow(number, error=str(error))


def _tagged(value: Any) -> AttributeValue:
    match value:
        case str():
            return {"S": str(value)}
        case None | IonPyNull():
            return {"NULL": True}
        case bool() | IonPyBool():
            return {"BOOL": bool(value)}
        case Decimal() | int() | float():
            return {"N": str(value)}
        case bytes():
            return {"B": b64encode(value).decode()}
        case dict() if None not in value:
            return {"M": {name: _tagged(each) for name, each in value.items()}}
        case list():
            return _list_or_set(value)
    raise ValueError(f"DynamoDB has no type for this Ion value: {str(value)[:100]}")


def _list_or_set(value: list[Any]) -> AttributeValue:
    members = [_tagged(each) for each in value]
    for annotation in getattr(value, "ion_annotations", ()):
        if kind := _SETS.get(annotation.text):
            if any(kind[0] not in member for member in members):
                raise ValueError(f"A list with the annotation {annotation.text} has a member of another type")
            return {kind: [member[kind[0]] for member in members]}
    return {"L": members}
