"""Recognises the JSON that tools wrap around items, and reads the items in it one at a time. Pure.

An object that has the table's key is an item, whatever its other attributes are called. Any other is compared with
`WRAPPERS` by the names of its members. To read another tool's files, add an entry there.

The comparison uses the object's outline: its members' names, each with the start of its value's text. SDKs spell names
differently, so most are compared folded: in lower case, without underscores.
"""

import json
import re
from collections.abc import Callable, Iterator, Set
from functools import partial
from typing import Any, Final, NamedTuple

from trizone.formats.json_items import JsonItems, decoded
from trizone.formats.json_text import HEAD_LENGTH, JsonText, Outline, string_at
from trizone.formats.plain_json import parse_exact
from trizone.formats.rows import NESTED_TOO_DEEPLY, FileRow, error_row
from trizone.formats.workbench import has_auto_scaling, table_request
from trizone.formats.write_requests import ACTIONS, MEMBERS, action_row, folded, request_row, stream_row, table_name_of

LISTS_DIALECT: Final = "lists"
"""The --format in which a file is an object with a list of items for each table."""
TABLES_MAX: Final = 2_500
"""DynamoDB's default quota for a region."""

type FileRows = Iterator[FileRow]
type Read = Callable[[JsonWalker, Outline], FileRows]
"""A function that consumes the next object, given its folded outline, and yields the rows in it."""

_CURSORS: Final = {"lastevaluatedkey", "nexttoken", "lastkey"}
_RESPONSE: Final = {
    "count",
    "scannedcount",
    "consumedcapacity",
    *_CURSORS,
    "unprocessedkeys",
    "startedat",
    "tablename",
    "responsemetadata",
    "$metadata",
    "@metadata",
    "resultmetadata",
    "sdkresponsemetadata",
    "sdkhttpmetadata",
    "sdkhttpresponse",
    "httpstatuscode",
    "contentlength",
    "islastevaluatedkeyset",
    "isitemset",
    "isitemsset",
}
"""The members beside the items in the responses of the CLI, the SDKs and AppSync."""
_REQUEST: Final = {"returnconsumedcapacity", "returnitemcollectionmetrics", "clientrequesttoken"}
_SCAN: Final = {"Items", "Count", "ScannedCount", "ConsumedCapacity", "LastEvaluatedKey", "NextToken"}
"""Alone in a file, an object of these members is a response even if one of them has the name of the key."""
_ARN_LENGTH_MAX: Final = 1_100
_EMPTY: Final = re.compile(r'null|""|\{\s*\}|\[\s*\]')
_OBJECTS: Final = re.compile(r"\[\s*\{")
_WRITES: Final = re.compile(r'\[\s*\{\s*"(put|delete)_?request"', re.IGNORECASE)


class JsonWalker:
    """A pass through one JSON text. Each method consumes the next value, and raises what `JsonText` raises."""

    def __init__(self, text: JsonText, items: JsonItems) -> None:
        self.text = text
        self.items = items

    def value(self, *, top: bool = False) -> FileRows:
        """Yield the rows in the next value. `top` says that it is in no array."""
        text = self.text
        first = text.peek()
        if first == "[":
            for _ in text.elements():
                yield from self.value()
        elif first != "{":
            yield self.item()
        elif (row := self._small_record(top)) is not None:
            yield row
        else:
            outline = text.outline()
            if read := recognise(outline, self.items, top=top):
                yield from read(self, {folded(name): start for name, start in outline.items()})
            else:
                yield self.item()

    def item(self) -> FileRow:
        """Read the next value as an item."""
        return self.items.row(self.text.line, self.text.value())

    def record(self, row_of: Callable[[JsonItems, int, Any], FileRow]) -> FileRow:
        """Decode the next value, and convert it with `row_of`. A failure gives an error row."""
        line = self.text.line
        text = self.text.value()
        try:
            decoded(text, self.items.options)  # only to check its size
            return row_of(self.items, line, parse_exact(text))
        except ValueError as error:
            return error_row(line, error)
        except RecursionError:
            return FileRow(line, error=NESTED_TOO_DEEPLY)

    def each(self, row: Callable[[], FileRow], table: str = "") -> FileRows:
        """Yield the result of `row` at each element of the next array. `table` is the default for the rows."""
        for _ in self.text.elements():
            found = row()
            found.table = found.table or table
            yield found

    def only(self, *names: str) -> Iterator[str]:
        """Yield at these members of the next object, whose values the caller must consume. Skip the others."""
        for name in map(folded, self.text.members()):
            if name in names:
                yield name
            else:
                self.text.skip()

    def define(self, table: Callable[[], Any]) -> FileRows:
        """Add the table definition that `table` returns to the findings. Yield an error row if it is not valid."""
        line = self.text.line
        known = self.items.findings.definitions
        try:
            definition = table()
            if type(definition) is not dict or len(known) >= TABLES_MAX:
                raise ValueError(f"it is no object, or one of more than {TABLES_MAX}")
            name = definition.get("TableName") or ""
            if not isinstance(name, str):
                raise ValueError("its TableName is no string")
            if known.setdefault(name, definition) != definition:
                raise ValueError(f"the file defines {name!r} twice")
        except json.JSONDecodeError:
            raise  # after a syntax error the value is not consumed, so reading cannot continue
        except ValueError as error:
            yield error_row(line, error, text="The definition of a table is not valid: {}")

    def small(self) -> Any:
        """Decode the next value in one piece. Raises ValueError."""
        return decoded(self.text.value(), self.items.options)

    def _small_record(self, top: bool) -> FileRow | None:
        """Read the next object if it is a short record, which needs no outline. Else return None without moving."""
        if top and self.items.options.dialect == LISTS_DIALECT:
            return None
        try:
            length = self.text.measure(HEAD_LENGTH)
            if not length:
                return None
            text = self.text.ahead(length)
            value = decoded(text, self.items.options)
        except ValueError:
            return None
        if not self.items.is_record(value) or (top and "Items" in value):  # it may be a response; see `_SCAN`
            return None
        row = self.items.row(self.text.line, text, value)
        self.text.advance(length)
        return row


def _response(walk: JsonWalker, outline: Outline) -> FileRows:
    """Yield the items in a saved response, and record whether more pages follow it."""
    text = walk.text
    findings = walk.items.findings
    cursor = ""
    table = table_name_of(string_at(outline.get("tablename", "")))
    for given in text.members():
        name = folded(given)
        line = text.line
        if name in ("items", "seeds"):
            yield from walk.each(walk.item, table)
        elif _EMPTY.match(text.ahead(200)):
            text.skip()
        elif name == "item":
            row = walk.item()
            row.table = table
            yield row
        elif name == "responses" and text.peek() == "[":
            for _ in text.elements():
                yield from _response(walk, _folded(text.outline()))
        elif name == "responses":
            for each in text.members():
                yield from walk.each(walk.item, table_name_of(each))
        elif name in ("table", "tabledescription") and text.peek() == "{":
            yield from walk.define(walk.small)
        else:
            if name in _CURSORS:
                cursor = given
            elif name == "tablename" and name not in outline:  # a large object's outline has only its first members
                findings.late_table = table_name_of(string_at(text.ahead(_ARN_LENGTH_MAX).lstrip()))
            elif name == "unprocessedkeys":
                findings.note_loss(name, line, f"The response has {given}, so it lacks some of the requested items")
            elif name not in _RESPONSE:
                problem = "A statement failed" if name == "error" else f"A response has no member {given[:200]!r}"
                yield FileRow(line, error=f"{problem}: {' '.join(text.ahead(100).split())}")
            text.skip()
    if "items" in outline:
        findings.cursor = cursor


def _batch(walk: JsonWalker, _: Outline) -> FileRows:
    """Yield the writes in an object that has a list of them for each table, as in BatchWriteItem."""
    for table in walk.text.members():
        yield from walk.each(partial(walk.record, action_row), table_name_of(table))


def _request_items(walk: JsonWalker, outline: Outline) -> FileRows:
    for _ in walk.only("requestitems", "unprocesseditems"):
        yield from _batch(walk, outline)


def _list_in(member: str, row_of: Callable[[JsonItems, int, Any], FileRow]) -> Read:
    """Return a reader that converts each element of the array `member` with `row_of`."""

    def read(walk: JsonWalker, _outline: Outline) -> FileRows:
        for _ in walk.only(member):
            yield from walk.each(partial(walk.record, row_of))

    return read


def _one(row_of: Callable[[JsonItems, int, Any], FileRow]) -> Read:
    """Return a reader that converts the whole object with `row_of`."""
    return lambda walk, _: iter([walk.record(row_of)])


def _description(walk: JsonWalker, _: Outline) -> FileRows:
    """Record a table's description, with the members that `trizone table export` writes beside it."""

    def table() -> Any:
        content = walk.small()
        inner = content.pop("Table", None) or content.pop("TableDescription", None) or {}
        return content | inner if type(inner) is dict else None

    return walk.define(table)


def _tables_and_writes(walk: JsonWalker, outline: Outline) -> FileRows:
    for name in walk.only("tables", "items"):
        if name == "items":
            yield from _batch(walk, outline)
        else:
            for _ in walk.text.elements():
                yield from walk.define(walk.small)


def _model(walk: JsonWalker, _: Outline) -> FileRows:
    """Yield the items of a NoSQL Workbench model."""
    walk.items.is_model = True
    for _member in walk.only("datamodel"):
        for _table in walk.text.elements():
            yield from _model_table(walk)
    walk.items.is_model = False


def _model_table(walk: JsonWalker) -> FileRows:
    """Yield the items of one table of a model, and record its definition."""
    text = walk.text
    line = text.line
    texts = {}  # the JSON of the members that define the table
    name = string_at(text.outline().get("TableName", ""))
    if not name:
        yield FileRow(line, error="A table of the model has no TableName; in a large model it must precede the data")
        text.skip()
        return
    for member in text.members():
        if member == "TableData":
            yield from walk.each(walk.item, name)
        elif member == "TableFacets":
            for _ in text.elements():
                yield from _facet(walk, name)
        else:
            texts[member] = text.value()

    def request() -> dict[str, Any]:
        table = {member: decoded(each, walk.items.options) for member, each in texts.items()}
        found = table_request(table)
        if has_auto_scaling(table):
            walk.items.findings.note("scaling", line, "The model's auto scaling is not set up; its capacity is fixed")
        return found

    yield from walk.define(request)


def _facet(walk: JsonWalker, table: str) -> FileRows:
    name = string_at(walk.text.outline().get("FacetName", "")) if walk.text.peek() == "{" else ""
    for _ in walk.only("tabledata"):
        for row in walk.each(walk.item, table):
            row.facet = name
            yield row


def _lists(walk: JsonWalker, _: Outline) -> FileRows:
    """Yield the items of an object that has a list for each table."""
    line = walk.text.line
    has_lists = False
    for name in walk.text.members():
        if walk.text.peek() == "[":
            has_lists = True
            yield from walk.each(walk.item, name)
        else:
            walk.items.findings.note(
                LISTS_DIALECT, walk.text.line, f"{name!r} is skipped, like all members that are no lists"
            )
            walk.text.skip()
    if not has_lists:
        yield FileRow(line, error=f"The object has no lists, which --format {LISTS_DIALECT} expects")


def _refusal(cause: str) -> Read:
    """Return a reader that skips the object with this error."""

    def read(walk: JsonWalker, _: Outline) -> FileRows:
        yield FileRow(walk.text.line, error=cause)
        walk.text.skip()

    return read


class Wrapper(NamedTuple):
    """A kind of object that wraps items: how to recognise it, and how to read it."""

    members: Set[str]
    """The object must have one of these members."""
    starts: str
    """That member's value must begin with one of these characters."""
    others: Set[str] | None
    """The other members that the object may have. None allows any."""
    read: Read

    def fits(self, outline: Outline) -> bool:
        """Return whether an object with this folded outline is of this kind."""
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
        {
            "awstemplateformatversion",
            "transform",
            "description",
            "metadata",
            "parameters",
            "rules",
            "mappings",
            "conditions",
            "globals",
            "outputs",
        },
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
    "The object lacks the key and has lists of objects; "
    f"to import each into a table of its name, add --format {LISTS_DIALECT}"
)


def recognise(outline: Outline, items: JsonItems, *, top: bool = False) -> Read | None:
    """Return the reader for an object, or None to read it as an item. `top` says that it is in no array."""
    if top and outline.keys() <= _SCAN and outline.get("Items", "").startswith("["):
        return _response
    if top and items.options.dialect == LISTS_DIALECT:
        known = recognise(outline, items)  # without `top`, to see what it would be without this dialect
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
