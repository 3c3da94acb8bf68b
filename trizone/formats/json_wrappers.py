"""Recognises the JSON that tools wrap around items, and reads the items in it one at a time. Pure.

An object that has the table's key is an item, whatever its other attributes are called. Any other is compared with
`WRAPPERS` by the names of its members. To read another tool's files, add a row there.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Set
from functools import partial
from typing import Any, Final, NamedTuple, TypeAlias

from trizone.formats.json_items import JsonItems, decoded
from trizone.formats.json_text import HEAD_LENGTH, JsonText, Outline, string_at
from trizone.formats.plain_json import parse_exact
from trizone.formats.rows import NESTED_TOO_DEEPLY, FileRow, error_row
from trizone.formats.workbench import has_auto_scaling, table_request
from trizone.formats.write_requests import ACTIONS, MEMBERS, action_row, folded, request_row, stream_row, table_in

LISTS: Final = "lists"
TABLES_MAX: Final = 2_500
"""DynamoDB's default quota for a region."""

FileRows: TypeAlias = Iterator[FileRow]
Read: TypeAlias = Callable[["Walk", Outline], FileRows]

_CURSORS: Final = {"lastevaluatedkey", "nexttoken", "lastkey"}
_RESPONSE: Final = {
    *("count", "scannedcount", "consumedcapacity", *_CURSORS, "unprocessedkeys", "startedat", "tablename"),
    *("responsemetadata", "$metadata", "@metadata", "resultmetadata", "sdkresponsemetadata", "sdkhttpmetadata"),
    *("sdkhttpresponse", "httpstatuscode", "contentlength", "islastevaluatedkeyset", "isitemset", "isitemsset"),
}
"""The members beside the items in the responses of the CLI, the SDKs and AppSync."""
_REQUEST: Final = {"returnconsumedcapacity", "returnitemcollectionmetrics", "clientrequesttoken"}
_SCAN: Final = {"Items", "Count", "ScannedCount", "ConsumedCapacity", "LastEvaluatedKey", "NextToken"}
"""Alone in a file, an object of these members is a response even if one of them has the name of the key."""
_EMPTY: Final = re.compile(r'null|""|\{\s*\}|\[\s*\]')
_OBJECTS: Final = re.compile(r"\[\s*\{")
_WRITES: Final = re.compile(r'\[\s*\{\s*"(put|delete)_?request"', re.IGNORECASE)


class Walk:
    """Reads the values of a text. The methods raise what `JsonText` raises."""

    def __init__(self, text: JsonText, items: JsonItems) -> None:
        self.text = text
        self.items = items

    def value(self, *, top: bool = False) -> FileRows:
        """The rows in the next value."""
        text, first = self.text, self.text.peek()
        if first == "[":
            for _ in text.elements():
                yield from self.value()
        elif first != "{":
            yield self.item()
        elif (row := self._small_record(top)) is not None:
            yield row
        elif read := recognise(outline := text.outline(), self.items, top=top):
            yield from read(self, {folded(name): start for name, start in outline.items()})
        else:
            yield self.item()

    def item(self) -> FileRow:
        """The next value as an item."""
        return self.items.row(self.text.line, self.text.value())

    def record(self, row_of: Callable[[JsonItems, int, Any], FileRow]) -> FileRow:
        """The row that a function makes of the next value."""
        line, text = self.text.line, self.text.value()
        try:
            decoded(text, self.items.options)
            return row_of(self.items, line, parse_exact(text))
        except ValueError as error:
            return error_row(line, error)
        except RecursionError:
            return FileRow(line, error=NESTED_TOO_DEEPLY)

    def each(self, row: Callable[[], FileRow], table: str = "") -> FileRows:
        """A row for each element of the next array."""
        for _ in self.text.elements():
            found = row()
            found.table = found.table or table
            yield found

    def only(self, *names: str) -> Iterator[str]:
        """Stop at these members of the next object, and skip the others."""
        for name in map(folded, self.text.members()):
            if name in names:
                yield name
            else:
                self.text.skip()

    def define(self, table: Callable[[], Any]) -> FileRows:
        """Keep the definition that the function returns, or give a row with its ValueError."""
        line, known = self.text.line, self.items.findings.definitions
        try:
            if type(definition := table()) is not dict or len(known) >= TABLES_MAX:
                raise ValueError(f"it is no object, or one of more than {TABLES_MAX}")
            if not isinstance(name := definition.get("TableName") or "", str):
                raise ValueError("its TableName is no string")
            if known.setdefault(name, definition) != definition:
                raise ValueError(f"the file defines {name!r} twice")
        except json.JSONDecodeError:
            raise  # the text has not moved on
        except ValueError as error:
            yield error_row(line, error, text="The definition of a table is not valid: {}")

    def small(self) -> Any:
        """The next value. Raises ValueError."""
        return decoded(self.text.value(), self.items.options)

    def _small_record(self, top: bool) -> FileRow | None:
        try:
            if (top and self.items.options.dialect == LISTS) or not (length := self.text.measure(HEAD_LENGTH)):
                return None
            value = decoded(text := self.text.ahead(length), self.items.options)
        except ValueError:
            return None
        if not self.items.is_record(value) or (top and "Items" in value):
            return None
        row = self.items.row(self.text.line, text, value)
        self.text.advance(length)
        return row


def _response(walk: Walk, outline: Outline) -> FileRows:
    text, findings, cursor = walk.text, walk.items.findings, ""
    table = table_in(string_at(outline.get("tablename", "")))
    for given in text.members():
        name, line = folded(given), text.line
        if name in ("items", "seeds"):
            yield from walk.each(walk.item, table)
        elif _EMPTY.match(text.ahead(200)):
            text.skip()
        elif name == "item":
            row = walk.item()
            row.table = table
            yield row
        elif name == "responses" and text.peek() == "[":
            yield from (row for _ in text.elements() for row in _response(walk, _folded(text.outline())))
        elif name == "responses":
            yield from (row for each in text.members() for row in walk.each(walk.item, table_in(each)))
        elif name in ("table", "tabledescription") and text.peek() == "{":
            yield from walk.define(walk.small)
        else:
            if name in _CURSORS:
                cursor = given
            elif name == "tablename" and name not in outline:
                findings.note(name, line, f"{given} is ignored after so many items; put {given} first, or add --name")
            elif name == "unprocessedkeys":
                findings.note(name, line, f"The response has {given}, so it lacks some of the requested items")
            elif name not in _RESPONSE:
                problem = "A statement failed" if name == "error" else f"A response has no member {given[:200]!r}"
                yield FileRow(line, error=f"{problem}: {' '.join(text.ahead(100).split())}")
            text.skip()
    if "items" in outline:
        findings.cursor = cursor


def _batch(walk: Walk, _: Outline) -> FileRows:
    for table in walk.text.members():
        yield from walk.each(partial(walk.record, action_row), table_in(table))


def _request_items(walk: Walk, outline: Outline) -> FileRows:
    for _ in walk.only("requestitems", "unprocesseditems"):
        yield from _batch(walk, outline)


def _list_in(member: str, row_of: Callable[[JsonItems, int, Any], FileRow]) -> Read:
    return lambda walk, _: (row for _ in walk.only(member) for row in walk.each(partial(walk.record, row_of)))


def _one(row_of: Callable[[JsonItems, int, Any], FileRow]) -> Read:
    return lambda walk, _: iter([walk.record(row_of)])


def _description(walk: Walk, _: Outline) -> FileRows:
    """What `table export` adds beside the description stays with it."""

    def table() -> Any:
        content = walk.small()
        inner = content.pop("Table", None) or content.pop("TableDescription", None) or {}
        return content | inner if type(inner) is dict else None

    return walk.define(table)


def _tables_and_writes(walk: Walk, outline: Outline) -> FileRows:
    for name in walk.only("tables", "items"):
        if name == "items":
            yield from _batch(walk, outline)
        else:
            yield from (row for _ in walk.text.elements() for row in walk.define(walk.small))


def _model(walk: Walk, _: Outline) -> FileRows:
    walk.items.is_model = True
    for _member in walk.only("datamodel"):
        for _table in walk.text.elements():
            yield from _model_table(walk)


def _model_table(walk: Walk) -> FileRows:
    text, line, texts = walk.text, walk.text.line, {}
    if not (name := string_at(text.outline().get("TableName", ""))):
        yield FileRow(line, error="A table of the model has no TableName; in a large model it must precede the data")
        text.skip()
        return
    for member in text.members():
        if member == "TableData":
            yield from walk.each(walk.item, name)
        elif member == "TableFacets":
            yield from (row for _ in text.elements() for row in _facet(walk, name))
        else:
            texts[member] = text.value()

    def request() -> dict[str, Any]:
        table = {member: decoded(each, walk.items.options) for member, each in texts.items()}
        found = table_request(table)
        if has_auto_scaling(table):
            walk.items.findings.note("scaling", line, "The model's auto scaling is not set up; its capacity is fixed")
        return found

    yield from walk.define(request)


def _facet(walk: Walk, table: str) -> FileRows:
    name = string_at(walk.text.outline().get("FacetName", "")) if walk.text.peek() == "{" else ""
    for _ in walk.only("tabledata"):
        for row in walk.each(walk.item, table):
            row.facet = name
            yield row


def _lists(walk: Walk, _: Outline) -> FileRows:
    line, has_lists = walk.text.line, False
    for name in walk.text.members():
        if walk.text.peek() == "[":
            has_lists = True
            yield from walk.each(walk.item, name)
        else:
            walk.items.findings.note(LISTS, walk.text.line, f"{name!r} is skipped, like all members that are no lists")
            walk.text.skip()
    if not has_lists:
        yield FileRow(line, error=f"The object has no lists, which --format {LISTS} expects")


def _refusal(cause: str) -> Read:
    def read(walk: Walk, _: Outline) -> FileRows:
        yield FileRow(walk.text.line, error=cause)
        walk.text.skip()

    return read


class Wrapper(NamedTuple):
    """An object with one of the `members`, whose value begins with one of the `starts`, and only `others` beside it."""

    members: Set[str]
    starts: str
    others: Set[str] | None
    """None allows any."""
    read: Read

    def fits(self, outline: Outline) -> bool:
        """The names are folded."""
        found = any(outline[name].startswith(tuple(self.starts)) for name in self.members & outline.keys())
        return found and (self.others is None or outline.keys() <= self.members | self.others)


_DESCRIPTIONS: Final = {"table", "tabledescription"}
WRAPPERS: Final = (
    Wrapper({"items"}, "[", _RESPONSE | _DESCRIPTIONS, _response),  # Scan, Query and ExecuteStatement
    Wrapper({"seeds"}, "[", _DESCRIPTIONS, _response),  # dynamodb-migrations
    Wrapper({"item", "key"}, "{", MEMBERS, _one(request_row)),  # PutItem, UpdateItem and DeleteItem
    Wrapper({"item", "responses"}, "{[", _RESPONSE, _response),  # GetItem, BatchGetItem and TransactGetItems
    Wrapper({"requestitems", "unprocesseditems"}, "{", _REQUEST | _RESPONSE, _request_items),
    Wrapper({"transactitems"}, "[", _REQUEST, _list_in("transactitems", action_row)),
    Wrapper(ACTIONS.keys(), "{", set(), _one(action_row)),
    Wrapper({"records"}, "[", _RESPONSE | {"nextsharditerator", "millisbehindlatest"}, _list_in("records", stream_row)),
    Wrapper({"dynamodb"}, "{", None, _one(stream_row)),
    Wrapper({"datamodel"}, "[", None, _model),  # NoSQL Workbench
    Wrapper({"keyschema"}, "[", None, _description),  # CreateTable, and the first line of dyno's export
    Wrapper(_DESCRIPTIONS, "{", _RESPONSE | {"tags", "timetolivedescription"}, _description),
    Wrapper({"items"}, "{", {"tables", "accesspatterns"}, _tables_and_writes),  # the model of AWS's MCP server
    Wrapper(
        {"resources"},
        "{",
        {"awstemplateformatversion", "transform", "description", "metadata", "parameters", "rules", "mappings"}
        | {"conditions", "globals", "outputs"},
        _refusal("This is a CloudFormation template, which has no items; create its tables with your own tool"),
    ),
    Wrapper(
        {"statement", "statements", "transactstatements"},
        '"[',
        _REQUEST | {"parameters", "consistentread"},
        _refusal("PartiQL statements are not imported; run them with aws dynamodb batch-execute-statement"),
    ),
    Wrapper(
        {"scannedcount", "responsemetadata", "$metadata"},
        "{0123456789",
        _RESPONSE | {"attributes"},
        _refusal("The response has no items: it is that of a count, of a write, or of a read that found nothing"),
    ),
)
_NOT_AN_ITEM: Final = _refusal(
    f"The object lacks the key and has lists of objects; to import each into a table of its name, add --format {LISTS}"
)


def recognise(outline: Outline, items: JsonItems, *, top: bool = False) -> Read | None:
    """How to read an object that is no item. `top` says that it is in no array."""
    if top and outline.keys() <= _SCAN and outline.get("Items", "").startswith("["):
        return _response
    if top and items.options.dialect == LISTS:
        known = recognise(outline, items)
        return known if known in (_description, _model, _batch) else _lists
    if items.is_record(outline):
        return None
    starts = outline.values()
    if any(map(_WRITES.match, starts)) and all(_WRITES.match(each) or _EMPTY.match(each) for each in starts):
        return _batch
    names = _folded(outline)
    found = next((wrapper.read for wrapper in WRAPPERS if wrapper.fits(names)), None)
    has_lists = top and any(map(_OBJECTS.match, starts))
    if found is None and has_lists and (items.options.keys or all(each.startswith("[") for each in starts)):
        return _NOT_AN_ITEM
    return found


def _folded(outline: Outline) -> Outline:
    return {folded(name): start for name, start in outline.items()}
