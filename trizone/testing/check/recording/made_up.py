"""Makes up the replies and items that a check needs where a test's own data is too small. Pure.

Values are in DynamoDB's JSON, such as {"S": "fern"}. A missing item is an empty dictionary.
"""

import re
from base64 import b64decode, b64encode
from collections.abc import Sequence
from decimal import Decimal
from typing import Any, Final

import orjson

from trizone.dynamo.values import AttributeValue, Item
from trizone.testing.check.model import RivalWrite

_LAST_DIGIT: Final = re.compile(r"[0-9](?=[^0-9]*$)")
_FIXED_FORM: Final = re.compile(r"\d{4}-\d\d-\d\d|[0-9A-Za-z]{12}$")
"""Matches dates and long ids, which the application may parse."""
_UNLIKELY: Final = 90_731
_MEMBER_TRIES: Final = 20


def page_with_a_copy(reply: bytes, key_names: Sequence[str]) -> bytes | None:
    """Return a page of one item with a copy of that item under another key. Return None if it has no item."""
    page = orjson.loads(reply)
    if page.get("Count") != 1 or "LastEvaluatedKey" not in page:
        return None
    if "Items" in page:
        (item,) = page["Items"]
        other_key = {name: _similar(item[name]) for name in key_names[-1:] if name in item}
        page["Items"].append(item | other_key)
    return orjson.dumps(page | {"Count": 2, "ScannedCount": 2})


def unprocessed_reply(operation: str, body: dict[str, Any]) -> bytes:
    """Return the reply to a BatchGetItem or BatchWriteItem that has processed nothing."""
    requested = body["RequestItems"]
    reply = {"UnprocessedItems": requested}
    if operation == "BatchGetItem":
        reply = {"Responses": {table: [] for table in requested}, "UnprocessedKeys": requested}
    if body.get("ReturnConsumedCapacity", "NONE") != "NONE":
        reply["ConsumedCapacity"] = [{"TableName": table, "CapacityUnits": 0.0} for table in requested]
    return orjson.dumps(reply)


def after_rival(item: Item, rival: RivalWrite) -> Item:
    """Return the item as the rival leaves it. That is the same item if the rival can do nothing."""
    if rival.action == "delete" or not item:
        return {}
    current = item.get(rival.attribute)
    values = [orjson.loads(each) for each in rival.values if each]
    if rival.action == "member":
        value = _with_another_member(current, values)
    else:
        value = next((each for each in values if each != current), None)
    return item | {rival.attribute: value} if value else item


def is_undone(rival: RivalWrite, before: Item, left: Item, now: Item) -> bool:
    """Return whether the item `now` lacks the effect of a rival, which has found it as `before` and has `left` it."""
    if rival.action == "delete" or not now:
        return bool(now)
    name = rival.attribute
    if rival.action == "change":
        return now.get(name) != left.get(name)
    earlier = _members(before.get(name))
    return any(each not in earlier and each not in _members(now.get(name)) for each in _members(left.get(name)))


def _members(value: AttributeValue | None) -> list[Any]:
    """Return the members of a list or set, or the keys of a map."""
    return [member for content in (value or {}).values() if isinstance(content, list | dict) for member in content]


def _with_another_member(current: AttributeValue | None, examples: list[AttributeValue]) -> AttributeValue | None:
    """Return the list, set or map with a new member, which resembles those of the examples."""
    example = next(filter(_members, examples), None)
    if example is None:
        return None
    ((type_, content),) = example.items()
    known = [member for each in (current, *examples) for member in _members(each)]
    model = _members(example)[-1]
    member_type = "S" if type_ == "M" else type_[0]  # a set's type, such as "NS", begins with that of its members
    member = model
    for _ in range(_MEMBER_TRIES):
        member = _similar(member) if type_ == "L" else _similar({member_type: member})[member_type]
        if member in known:
            continue
        if type_ == "M":
            return {"M": (current or {}).get("M", {}) | {member: content[model]}}
        return {type_: [*(current or {}).get(type_, ()), member]}
    return None


def _similar(value: AttributeValue) -> AttributeValue:
    """Return another value of the same form. The application acts on it, so it should name nothing that exists."""
    ((type_, content),) = value.items()
    if type_ == "N":
        return {"N": str(Decimal(content) + _UNLIKELY)}
    if type_ == "B":
        return {"B": b64encode(b64decode(content) + b"%d" % _UNLIKELY).decode()}
    if type_ == "M":
        return {"M": {name: _similar(each) for name, each in content.items()}}
    if type_ != "S":
        return value
    changed, count = _LAST_DIGIT.subn(lambda digit: str(int(digit[0]) % 8 + 1), content)
    return {"S": changed if count and _FIXED_FORM.search(content) else f"{content}{_UNLIKELY}"}
