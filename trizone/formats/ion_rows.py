"""Reads items from Amazon Ion, text or binary. Sets are lists with the annotation `$dynamodb_SS`, `_NS` or `_BS`."""

import io
from base64 import b64encode
from collections.abc import Mapping
from decimal import Decimal
from itertools import count
from typing import Any

from amazon.ion.simple_types import IonPyBool, IonPyNull, IonPySymbol

from trizone.dynamo.values import AttributeValue
from trizone.formats.ion_binary import NO_VALUE, VERSION_MARKER, AnnotatedList, binary_values
from trizone.formats.ion_parser import text_values
from trizone.formats.rows import FileRow, ReadOptions, Rows, row_of

_SETS = {f"$dynamodb_{kind}": kind for kind in ("SS", "NS", "BS")}


def ion_rows(content: io.BufferedReader, options: ReadOptions) -> Rows:
    """Yield one row for each top-level value. Raises FileError at a syntax error.

    Yield None where the parser gives `NO_VALUE`: for Ion's own metadata, and for a pause within a long value.
    """
    if content.peek(len(VERSION_MARKER)).startswith(VERSION_MARKER):
        values = binary_values(content, options.values_max)
    else:
        values = text_values(content, options.encoding, options.values_max)
    numbers = count(1)
    for value in values:
        yield None if value is NO_VALUE else _row(next(numbers), value, options)


def _row(number: int, value: Any, options: ReadOptions) -> FileRow:
    """Convert the file's `number`th value to a row, which has either an item or an error."""
    if isinstance(value, Mapping) and value.keys() == {"Record"}:  # a change in an incremental export
        value = value["Record"]
    record = dict(value) if isinstance(value, Mapping) else value
    try:
        # An item is the content of a map. Any other value becomes "", which fails the item's later validation.
        return row_of(number, record, options, lambda item: _tagged(item).get("M", ""))
    except RecursionError:
        return FileRow(number, error="The value is nested too deeply")
    except ValueError as error:
        return FileRow(number, error=str(error))


def _tagged(value: Any) -> AttributeValue:
    """Convert an Ion value to DynamoDB JSON. Raises ValueError."""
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
        case dict() | Mapping() if None not in value:  # None is a field name whose symbol has no text
            return {"M": {name: _tagged(each) for name, each in value.items()}}
        case list():
            return _list_or_set(value)
        case IonPySymbol(text=str(text)):
            return {"S": text}
    raise ValueError(f"DynamoDB has no type for this Ion value: {str(value)[:100]}")


def _list_or_set(value: list[Any]) -> AttributeValue:
    """Convert an Ion list to a set if it is annotated as one, and otherwise to a list. Raises ValueError."""
    members = [_tagged(each) for each in value]
    # Trizone's own parsers give an `AnnotatedList`. A list from amazon.ion has `ion_annotations` instead.
    library_names = (each.text for each in getattr(value, "ion_annotations", ()))
    names = value.annotations if isinstance(value, AnnotatedList) else library_names
    for annotation in names:
        if kind := _SETS.get(annotation or ""):
            if any(kind[0] not in member for member in members):  # the members of an SS are S, and so on
                raise ValueError(f"A list with the annotation {annotation} has a member of another type")
            return {kind: [member[kind[0]] for member in members]}
    return {"L": members}
