"""Converts saved write requests and stream records to the rows of an import. Pure.

The `*_row` functions take decoded JSON whose numbers are `ExactNumber`s. They raise ValueError if an import cannot
make the write. SDKs spell members differently, so names are compared folded: in lower case, without underscores.

`items` is the file's converter: its `item` method turns plain or typed JSON into DynamoDB JSON. `line` is the record's
line in the file, for messages.
"""

from base64 import b64decode
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, Final

from trizone.formats.json_items import JsonItems
from trizone.formats.rows import FileRow, names_in

_SECONDS_MAX: Final = 1e11  # in milliseconds, this is the year 1973
ACTIONS: Final = {
    "put": "PutItem",
    "putrequest": "PutItem",
    "delete": "DeleteItem",
    "deleterequest": "DeleteItem",
    "update": "UpdateItem",
    "conditioncheck": "",
}
"""The operation for each action of a batch or transaction. It is empty for a check, which writes nothing."""
CLAUSES: Final = {
    name.lower(): name
    for name in (
        "ConditionExpression",
        "UpdateExpression",
        "ExpressionAttributeNames",
        "ExpressionAttributeValues",
        "Expected",
        "ConditionalOperator",
        "AttributeUpdates",
    )
}
"""The members of a request that BatchWriteItem does not support, by their folded names."""
MEMBERS: Final = {
    "tablename",
    "item",
    "key",
    *CLAUSES,
    "returnvalues",
    "returnconsumedcapacity",
    "returnitemcollectionmetrics",
    "returnvaluesonconditioncheckfailure",
}
"""All members that a write request may have."""


def folded(name: str) -> str:
    """Normalise a member's name, so that the spellings of all SDKs are equal."""
    return name.lower().replace("_", "")


def members_of(value: object) -> dict[str, Any]:
    """Return an object's members that are not null, by their folded names. Raises ValueError."""
    if type(value) is not dict:
        raise ValueError(f"Expected an object, not {str(value)[:100]!r}")
    return {folded(name): each for name, each in value.items() if each is not None}


def action_row(items: JsonItems, line: int, value: object) -> FileRow:
    """Return the row for an element of BatchWriteItem or TransactWriteItems."""
    members = members_of(value)
    if len(members) != 1 or not members.keys() <= ACTIONS.keys():
        raise ValueError("Expected an object with one member: PutRequest, DeleteRequest, Put, Delete or Update")
    ((action, request),) = members.items()
    if not ACTIONS[action]:
        raise ValueError("An import is no transaction, so a ConditionCheck cannot guard the other writes")
    return request_row(items, line, request, ACTIONS[action])


def request_row(items: JsonItems, line: int, value: object, operation: str = "") -> FileRow:
    """Return the row for the input of PutItem, UpdateItem or DeleteItem. Without `operation`, its members decide."""
    members = members_of(value)
    if unknown := members.keys() - MEMBERS:
        raise ValueError(f"The request has the unknown member {min(unknown)!r}; attributes belong in Item or Key")
    clauses = {name: members[each] for each, name in CLAUSES.items() if members.get(each)}
    if not operation and "item" not in members and not clauses:
        raise ValueError('A table and a key may be the input of GetItem; to delete the item, write {"Delete": …}')
    is_update = clauses.keys() & {"UpdateExpression", "AttributeUpdates"}
    if not operation:
        if "item" in members:
            operation = "PutItem"
        elif is_update:
            operation = "UpdateItem"
        else:
            operation = "DeleteItem"
    subject = "Item" if operation == "PutItem" else "Key"
    if (given := members.get(subject.lower())) is None:
        raise ValueError(f"The request has no {subject}")
    row = FileRow(line, items.item(line, given), deleted=operation == "DeleteItem")
    row.table = table_name_of(str(members.get("tablename") or ""))
    if values := clauses.get("ExpressionAttributeValues"):
        # Read the values as plain or as typed JSON, whichever the item or key is.
        clauses["ExpressionAttributeValues"] = items.item(line, values, like=given)
    if clauses or operation == "UpdateItem":
        # BatchWriteItem cannot make this write, so the row carries a request of its own.
        row.request = operation, clauses | {subject: row.item}
    return row


def stream_row(items: JsonItems, line: int, value: object) -> FileRow:
    """Return the row for a record of GetRecords, of a Lambda event or of Kinesis Data Streams."""
    record = members_of(value)
    if "dynamodb" not in record:
        raise ValueError("The record is not from a DynamoDB stream; if it is from Kinesis, decode its data first")
    change = members_of(record["dynamodb"])
    deleted = str(record.get("eventname")).upper() == "REMOVE"
    if not deleted and not change.get("newimage"):
        raise ValueError("The stream record has no NewImage; the view type must be NEW_IMAGE or NEW_AND_OLD_IMAGES")
    item = items.item(line, change.get("keys" if deleted else "newimage"))
    if "recordformat" in record:  # it is from Kinesis
        item = _decoded_once({"M": item})["M"]
    time = _epoch_seconds(str(change.get("approximatecreationdatetime")))
    table = table_name_of(str(record.get("tablename") or record.get("eventsourcearn") or ""))
    return FileRow(line, item, deleted=deleted, key_names=names_in(change.get("keys")), time=time, table=table)


def _epoch_seconds(text: str) -> float:
    """Return the time in an ISO date or a number of seconds, milliseconds or microseconds, or 0 for anything else."""
    with suppress(ValueError):
        number = float(text)
        return next((number / unit for unit in (1, 1e3, 1e6) if 0 < number / unit < _SECONDS_MAX), 0)
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        return 0
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()


def _decoded_once(value: Any) -> Any:
    """Remove one layer of base64 from all binary values.

    Kinesis encodes them twice, as records posted by users of its client library show.
    """
    match value:
        case {"B": str(text)}:
            try:
                inner = b64decode(text, validate=True)
                b64decode(inner, validate=True)  # only to check the second layer
            except ValueError:
                raise ValueError("A binary value is not in base64 twice, as Kinesis writes it") from None
            return {"B": inner.decode()}
        case {"BS": list(members)}:
            return {"BS": [_decoded_once({"B": each})["B"] for each in members]}
        case {"L": list(members)}:
            return {"L": list(map(_decoded_once, members))}
        case {"M": dict(attributes)}:
            return {"M": {name: _decoded_once(each) for name, each in attributes.items()}}
    return value


def table_name_of(name: str) -> str:
    """Return the table's name from the ARN of a table or stream. A plain name is returned as it is."""
    return name.partition("/")[2].partition("/")[0] if name.startswith("arn:") else name
