"""Parses Amazon Ion, text or binary, with amazon.ion. Sets are lists annotated `$dynamodb_SS`, `_NS` or `_BS`.

The library cannot be interrupted and bounds no cost, so only `ion_worker.py` may call this.
"""

from base64 import b64encode
from collections.abc import Iterator
from decimal import Decimal
from typing import Any, Final

from amazon.ion import simpleion
from amazon.ion.exceptions import IonException
from amazon.ion.simple_types import IonPyBool, IonPyNull, IonPySymbol

from trizone.dynamo.values import AttributeValue
from trizone.formats.rows import NESTED_TOO_DEEPLY, FileError, FileRow, ReadOptions, row_of

_SETS: Final = {f"$dynamodb_{kind}": kind for kind in ("SS", "NS", "BS")}
_MODEL: Final = simpleion.IonPyValueModel
_TOO_LARGE: Final = "A number, a text or the expansion of symbols is too large for an item"
_PROBLEMS: Final = {
    "IERR_STACK_OVERFLOW": NESTED_TOO_DEEPLY,
    "IERR_UNEXPECTED_EOF": "Invalid Ion: a value is cut off",
    "IERR_INVALID_SYMBOL": "Invalid Ion: a symbol is not defined",
    "IERR_BUFFER_TOO_SMALL": _TOO_LARGE,
    "IERR_NUMERIC_OVERFLOW": _TOO_LARGE,
    "IERR_NO_MEMORY": _TOO_LARGE,
    "IERR_INTERNAL_ERROR": _TOO_LARGE,  # Python has refused a conversion, or the memory for it
}
"""Sentences for the library's usual error codes."""


def parsed_rows(file: object, options: ReadOptions) -> Iterator[FileRow]:
    """Yield a row for each top-level value. `file.read` gives binary Ion or UTF-8. Raises FileError."""
    model = _MODEL.MAY_BE_BARE | _MODEL.SYMBOL_AS_TEXT | _MODEL.STRUCT_AS_STD_DICT
    values = simpleion.load(
        file, single_value=False, parse_eagerly=False, text_buffer_size_limit=1 << 20, value_model=model
    )
    try:
        for number, value in enumerate(values, 1):
            yield _row(number, value, options)
    except (IonException, ValueError, ArithmeticError, SystemError) as error:
        code = str(error).strip()
        raise FileError(_PROBLEMS.get(code, f"Invalid Ion: {code[:200]}")) from error


def _row(number: int, value: Any, options: ReadOptions) -> FileRow:
    """Convert the file's `number`th value to a row, which has either an item or an error."""
    record = value
    if isinstance(value, dict) and len(value) == 1:
        record = value.get("Record", value)  # a change in an incremental export
    try:
        # An item is the content of a map. Any other value becomes "", which fails the item's later validation.
        return row_of(number, record, options, lambda item: _tagged(_checked_keys(item, options)).get("M", ""))
    except RecursionError:
        return FileRow(number, error=NESTED_TOO_DEEPLY)
    except ValueError as error:
        return FileRow(number, error=str(error))


def _checked_keys(item: Any, options: ReadOptions) -> Any:
    """Return the item. Raises ValueError if a key is an Ion integer, which ImportTable does not take for a number."""
    if isinstance(item, dict) and not options.lenient:
        for name in options.keys:
            if isinstance(key := item.get(name), int) and not isinstance(key, bool | IonPyBool):
                raise ValueError(f"The key {name} is an Ion integer; write it as a decimal, such as 7. instead of 7")
    return item


def _tagged(value: Any) -> AttributeValue:
    """Convert an Ion value to DynamoDB JSON. Raises ValueError."""
    match value:
        case str():
            return {"S": str(value)}
        case dict() if None not in value:  # None is a field name whose symbol has no text
            return {"M": {name: _tagged(each) for name, each in value.items()}}
        case bool() | IonPyBool():
            return {"BOOL": bool(value)}
        case Decimal() | int() | float():
            return {"N": str(value)}
        case None | IonPyNull():
            return {"NULL": True}
        case bytes():
            return {"B": b64encode(value).decode()}
        case list():
            return _list_or_set(value)
        case IonPySymbol(text=str(text)):
            return {"S": text}
    raise ValueError(f"DynamoDB has no type for this Ion value: {str(value)[:100]}")


def _list_or_set(value: list[Any]) -> AttributeValue:
    """Convert an Ion list to a set if it is annotated as one, and otherwise to a list. Raises ValueError."""
    members = [_tagged(each) for each in value]
    for annotation in (each.text for each in getattr(value, "ion_annotations", ())):
        if kind := _SETS.get(annotation or ""):
            if any(kind[0] not in member for member in members):  # the members of an SS are S, and so on
                raise ValueError(f"A list with the annotation {annotation} has a member of another type")
            return {kind: [member[kind[0]] for member in members]}
    return {"L": members}
