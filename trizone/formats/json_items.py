"""Turns one JSON record of an import into a row. Pure.

An item is either typed, as {"id": {"S": "a"}}, or plain, as {"id": "a"}. Its partition key decides which. A typed item
is standard if DynamoDB would accept it; `sdk_values.py` repairs the others. Doubtful values get warnings in `Findings`.
"""

import json
from typing import Any, Final

import orjson

from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import canonical_item
from trizone.formats.json_size import has_too_many_values
from trizone.formats.plain_json import ExactNumber, parse_exact, typed_value
from trizone.formats.rows import (
    NESTED_TOO_DEEPLY,
    TOO_MANY_VALUES,
    FileRow,
    Findings,
    ReadOptions,
    TooManyValuesError,
    error_row,
    is_change,
    names_in,
)
from trizone.formats.sdk_values import (
    LEFT_OUT,
    mixed_values,
    standard_value,
    tagged_objects,
    without_nested_nulls,
    without_nulls,
)

TAGGED_DIALECT: Final = "tagged-json"
"""The --format in which plain items have sets and binary values, as {"$SS": …} and {"$B": …}."""
BUFFERS_DIALECT: Final = "buffers"
"""The reading of serverless-dynamodb-local's seeds, in which only a top-level Buffer is a binary value."""
NOT_AN_OBJECT: Final = "Expected an object with the attributes of an item"
exact: Final = json.JSONDecoder(parse_float=ExactNumber, parse_int=ExactNumber, parse_constant=ExactNumber).decode
"""Decodes JSON more slowly than `decoded`, but keeps every digit."""


def decoded(text: str, options: ReadOptions) -> Any:
    """Decode a record quickly. Its numbers may lose digits. Raises ValueError."""
    if has_too_many_values(text, options):
        raise TooManyValuesError(TOO_MANY_VALUES)
    try:
        return orjson.loads(text)
    except orjson.JSONDecodeError as error:
        raise ValueError(f"Invalid JSON: {error.msg}") from None


class JsonItems:
    """The converter from records to rows for one file."""

    def __init__(self, options: ReadOptions, findings: Findings) -> None:
        self.options = options
        self.findings = findings
        self.is_model = False
        """Whether the file is a model of NoSQL Workbench, in whose maps a null is a value."""

    def is_record(self, value: object) -> bool:
        """Return whether a value is a line of an export or has the table's key, and so is certainly a single row."""
        if type(value) is not dict:
            return False
        keys = self.options.keys
        return bool(keys and keys[0] in value) or value.keys() == {"Item"} or is_change(value)

    def row(self, line: int, text: str, value: Any = None) -> FileRow:
        """Return the row for an item or a line of an export. `value` is the decoded text, if the caller has it."""
        try:
            value = decoded(text, self.options) if value is None else value
        except ValueError as error:
            return error_row(line, error, malformed=True)
        if type(value) is not dict:
            return FileRow(line, error=NOT_AN_OBJECT, malformed=True)
        member = ""  # the member that holds the item, unless the object is the item itself
        if is_change(value):
            member = "Keys" if value.get("NewImage") is None else "NewImage"
        elif value.keys() == {"Item"} and type(value["Item"]) is dict:
            member = "Item"
        item = value[member] if member else value
        key = self.options.keys[0] if self.options.keys else ""
        # A repeated key or "Item" suggests several items in one object, of which decoding kept only the last.
        if text.count(f'"{member or key}"') > 1 and "twice" not in self.findings.notes:
            self._note_repeated_name(line, text)
        try:
            if not self._is_typed(item) or not self._is_standard(line, item):
                # The item needs converting, and may have JSON numbers. Decode it again, so that they keep all digits.
                parsed = exact(text)[member] if member else exact(text)
                item = self.item(line, self._without_missing(line, parsed))
        except ValueError as error:
            if key and not member and key not in item:
                problem = f"The object lacks the key {key!r} and has {str(list(item))[:200]}, which is no known wrapper"
                return FileRow(line, error=f"{problem}; save the items in it as an array, for example with jq")
            return FileRow(line, error=str(error))
        except RecursionError:
            return FileRow(line, error=NESTED_TOO_DEEPLY)
        return FileRow(
            line, item, deleted=member == "Keys", key_names=names_in(value["Keys"]) if is_change(value) else ()
        )

    def item(self, line: int, value: Any, like: Any = None) -> Any:
        """Convert an object that `exact` decoded to DynamoDB JSON. Raises ValueError and RecursionError.

        For an object without the key, the item `like` decides whether it is read as typed or as plain.
        """
        if type(value) is not dict:
            raise ValueError(NOT_AN_OBJECT)
        if self._is_typed(like or value):
            return value if self._is_standard(line, value) else self._standard(line, value)
        item = {name: typed_value(each, tags=False) for name, each in value.items()}
        for name, each in value.items():
            if type(each) not in (dict, list):
                continue
            tagged = typed_value(tagged_objects(each), tags=True)
            if tagged == item[name]:  # it has no set or binary value
                if type(each) is dict and len(each) == 1 and _is_valid({name: each}):
                    advice = "but the key is plain, so it is stored as a map; give all attributes a type, or none"
                    self.findings.note("mixed", line, f"{name!r} looks like DynamoDB JSON, {advice}")
            elif self.options.dialect == TAGGED_DIALECT:
                item[name] = tagged
            elif self.options.dialect == BUFFERS_DIALECT:
                if "B" in tagged and each.get("type") == "Buffer":
                    item[name] = tagged
            else:
                advice = f"which is stored as a map; to store a set or a binary value, add --format {TAGGED_DIALECT}"
                self.findings.note(
                    TAGGED_DIALECT, line, f'{name!r} has an object such as {{"$SS": …}} or a Buffer, {advice}'
                )
        return item

    def _without_missing(self, line: int, item: Any) -> Any:
        """Return a typed item without the nulls that stand for missing attributes, and any other value as it is."""
        if self.is_model or not self._is_typed(item):
            return item
        present = {name: without_nested_nulls(value) for name, value in without_nulls(item).items()}
        for name, value in item.items():
            if value is None or value != present[name]:
                self.findings.note(LEFT_OUT, line, f"{name[:200]!r} {LEFT_OUT}")
        return item if present == item else self._standard(line, present)

    def _note_repeated_name(self, line: int, text: str) -> None:
        """Warn if an object in the text has the same name twice."""
        try:
            parse_exact(text)
        except ValueError as error:
            advice = "give each item an object of its own"
            self.findings.note_loss("twice", line, f"{error}, and the last counts; {advice}")

    def _is_standard(self, line: int, item: dict[str, Any]) -> bool:
        """Return whether DynamoDB would accept the item, and warn of members that it would ignore."""
        try:
            is_canonical = canonical_item(item) == item
        except ApiError:
            return False
        if is_canonical:
            return True
        for value in mixed_values(item.values()):
            advice = "keeps only the one that is a type; to store a map, put it in M and give each member a type"
            self.findings.note_loss("members", line, f"A value with the members {str(list(value))[:100]} {advice}")
        return True

    def _standard(self, line: int, item: dict[str, Any]) -> dict[str, Any]:
        """Convert a typed item to standard DynamoDB JSON, and warn of each repair. Raises ValueError."""
        standard = {}
        for name, value in item.items():
            repairs: set[str] = set()
            try:
                standard[name] = standard_value(value, repairs)
            except ValueError as error:
                raise ValueError(f"{error} (in {name[:200]!r})") from None
            for repair in sorted(repairs):
                self.findings.note(repair, line, f"{name[:200]!r} {repair}")
        return standard

    def _is_typed(self, item: Any) -> bool:
        """Return whether an item is typed, judging by its key, or by all its values if it lacks the key.

        A key is a scalar, so it is an object only in DynamoDB JSON, or as a plain binary value.
        """
        if type(item) is not dict:
            return False
        key = item.get(self.options.keys[0]) if self.options.keys else None
        if key is None and None in item.values():
            # Nulls may stand for missing attributes, also inside maps and lists. So judge by the other values.
            present = without_nulls(item)
            return _is_valid({name: each for name, each in present.items() if not _is_nested(each)}) and bool(present)
        values = item.values() if key is None else (key,)
        return all(type(each) is dict and "$B" not in each and each.get("type") != "Buffer" for each in values)


def _is_nested(value: Any) -> bool:
    """Return whether it has the form of a typed map or list, whose content may have nulls too."""
    return type(value) is dict and list(without_nulls(value)) in (["M"], ["L"])


def _is_valid(item: object) -> bool:
    try:
        canonical_item(item)
    except ApiError:
        return False
    return True
