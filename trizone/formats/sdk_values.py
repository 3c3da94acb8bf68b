"""Converts attribute values that programs saved from an SDK's objects to standard DynamoDB JSON. Pure.

A typed value has a tag that names its type, such as the S in {"S": "a"}. A plain value is ordinary JSON.
Java, Ruby and Data Pipeline spell the tags in other cases, Go and .NET fill the unused ones with null or with empty
values, and JavaScript and Python write bytes in their own ways. DuckDB writes null for what an item lacks.
"""

import ast
import re
from base64 import b64encode
from collections.abc import Iterable, Iterator
from typing import Any, Final

from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import AttributeValue, canonical_value
from trizone.formats.plain_json import ExactNumber, typed_value

TAGS: Final = {
    **{tag.lower(): tag for tag in ("S", "N", "B", "SS", "NS", "BS", "L", "M", "BOOL", "NULL")},
    "nul": "NULL",
    "nullvalue": "NULL",
}
"""The standard tag for each spelling, in lower case."""
_PYTHON_BYTES: Final = re.compile("|".join(rf"""b{quote}(?:[^{quote}\\]|\\[\\'xtrn])*{quote}""" for quote in "'\""))
_IS_SET: Final = re.compile(r"is\w+set")
_MISPLACED_TYPE: Final = "A typed value is inside one that lacks its type; put each map in one M, each list in one L"
_SET_TAGS: Final = {"String": "$SS", "Number": "$NS", "Binary": "$BS"}

# The warnings about repairs. Each follows an attribute's name.
PLAIN: Final = "has values without a type inside an L or M, which are read as plain JSON"
LEFT_OUT: Final = "has null in place of a typed value, as DuckDB writes for what an item lacks; such nulls are left out"
WRAPPED_TWICE: Final = 'has a map that is wrapped twice, as {"M": {"M": …}}, which is read as one map'


def standard_value(value: Any, repairs: set[str]) -> Any:
    """Convert a typed value to DynamoDB JSON, without validating it. An unknown form is kept. Raises ValueError.

    NoSQL Workbench allows plain values in a typed list or map. They are converted, and `repairs` gets `PLAIN`.
    Some of its models wrap a map twice, for which it gets `WRAPPED_TWICE`.
    """
    if type(value) is not dict:
        return value
    if value.keys() == {"Value"}:
        raise ValueError('{"Value": …} is how json.Marshal writes a value of the Go SDK v2, and it has lost its type')
    if not _is_union(value):
        advice = "give all attributes a type, or none"
        raise ValueError(f"The object with {str(list(value))[:100]} is no typed value, unlike the key; {advice}")
    members = {name.lower(): content for name, content in value.items()}
    filled = {TAGS[name]: content for name, content in members.items() if name in TAGS and content is not None}
    if len(filled) > 1:  # drop the empty tags, unless a member such as "type" or "IsLSet" selects them
        chosen = str(members.get("type")).lower()
        filled = {
            tag: content
            for tag, content in filled.items()
            if content not in ([], {}, False) or members.get(f"is{tag.lower()}set") or TAGS.get(chosen) == tag
        }
        if not filled:
            raise ValueError("A value fills several types with empty content, so its type is unknown")
    if len(filled) != 1:
        return {"NULL": True} if members == {"null": None} else value
    ((tag, content),) = filled.items()
    return _content(tag, content, repairs)


def _is_union(value: dict[str, Any]) -> bool:
    """Return whether an object is an SDK's typed value: it has only tags, and members that select one of them.

    An object with a JSON number needs standard tags, so {"n": 1} is plain JSON.
    """
    members = {name.lower(): content for name, content in value.items()}
    others = members.keys() - TAGS.keys()
    if str(members.get("type") or "s").lower() in TAGS:  # "type" is empty, or names a tag
        others -= {"type"}
    # No two names may differ only in case, one must be a tag, and all others must be flags such as "IsLSet".
    has_tags = len(members) == len(value) and members.keys() & TAGS.keys() and all(map(_IS_SET.fullmatch, others))
    if not has_tags:
        return False
    return value.keys() <= set(TAGS.values()) or ExactNumber not in map(type, value.values())


def mixed_values(values: Iterable[Any]) -> Iterator[dict[str, Any]]:
    """Yield the values, at any depth, with extra members that DynamoDB ignores, such as {"S": "a", "size": 2}."""
    for value in values:
        if len(value) > 1 and not _is_union(value):
            yield value
        elif inner := value.get("M") or value.get("L"):
            yield from mixed_values(inner.values() if type(inner) is dict else inner)


def _member(value: Any, repairs: set[str]) -> Any:
    """Convert a member of a typed list or map. It may be typed or plain."""
    if type(value) is dict and _is_union(value):
        return standard_value(value, repairs)
    if _has_typed_value(value):
        raise ValueError(_MISPLACED_TYPE)
    repairs.add(PLAIN)
    return typed_value(value, tags=False)


def _is_typed_value(value: dict[str, Any]) -> bool:
    """Return whether an object is a valid value in standard DynamoDB JSON."""
    if len(value) != 1 or ExactNumber in map(type, value.values()):
        return False
    try:
        canonical_value(value)
    except ApiError:
        return False
    return True


def _has_typed_value(value: Any) -> bool:
    """Return whether there is DynamoDB JSON at any depth. Read as plain JSON, its tags would become names."""
    if type(value) is dict:
        return _is_typed_value(value) or any(map(_has_typed_value, value.values()))
    return type(value) is list and any(map(_has_typed_value, value))


def without_nulls(members: dict[str, Any]) -> dict[str, Any]:
    """Return the members that are not null."""
    return {name: each for name, each in members.items() if each is not None}


def without_nested_nulls(value: Any) -> Any:
    """Return a typed value without the nulls in its maps. A map with other plain values keeps them."""
    if type(value) is not dict or not _is_union(value):
        return value
    if type(value.get("L")) is list:
        return {**value, "L": list(map(without_nested_nulls, value["L"]))}
    if type(value.get("M")) is dict:
        present = without_nulls(value["M"])
        if all(type(each) is dict and _is_union(each) for each in present.values()):
            return {**value, "M": {name: without_nested_nulls(each) for name, each in present.items()}}
    return value


def _map(members: dict[str, Any], repairs: set[str]) -> dict[str, Any]:
    """Convert the content of an M, and unwrap a second M directly inside it."""
    inner = members.get("M") if len(members) == 1 else None
    if type(inner) is dict and not _is_union(inner) and (not inner or _has_typed_value(inner)):
        repairs.add(WRAPPED_TWICE)
        members = inner
    elif _is_typed_value(members):
        raise ValueError(_MISPLACED_TYPE)
    return {name: _member(each, repairs) for name, each in members.items()}


def _content(tag: str, content: Any, repairs: set[str]) -> AttributeValue:
    """Return a value with this tag, and the content in its standard form."""
    match tag, content:
        case "N", ExactNumber():
            content = str(content)
        case "B", _:
            content = _base64(content)
        case "NS" | "BS", list():
            content = [_content(tag[0], member, repairs)[tag[0]] for member in content]
        case "BOOL" | "NULL", str() if content.lower() in ("true", "false"):
            content = content.lower() == "true"
        case "L", list():
            content = [_member(each, repairs) for each in content]
        case "M", dict():
            content = _map(content, repairs)
    return {tag: content}


def _base64(content: Any) -> Any:
    """Convert an SDK's form of bytes to base64. An unknown form is kept."""
    try:
        match content:
            case {"type": "Buffer", "data": list(numbers)} | list(numbers):  # Java's bytes have a sign
                data = bytes(number + 256 if -128 <= number < 0 else number for number in map(int, numbers))
            case dict() if list(content) == list(map(str, range(len(content)))):  # a Uint8Array
                data = bytes(map(int, content.values()))
            case str() if _PYTHON_BYTES.fullmatch(content):
                data = ast.literal_eval(content)
            case str():
                return content.removeprefix("base64:")  # the prefix that the tool dyno writes
            case _:
                return content
        return b64encode(data).decode()
    except ValueError, TypeError, SyntaxError:
        return content


def tagged_objects(value: Any) -> Any:
    """Replace the Buffers and sets of JavaScript's document client with the tagged objects of `plain_json`."""
    match value:
        case {"type": "Buffer", "data": list()} if len(value) == 2:
            return {"$B": _base64(value)}
        case {"type": str(kind), "values": list(members), "wrapperName": "Set"} if kind in _SET_TAGS:
            return {_SET_TAGS[kind]: list(map(_base64, members)) if kind == "Binary" else members}
        case dict():
            return {name: tagged_objects(each) for name, each in value.items()}
        case list():
            return list(map(tagged_objects, value))
    return value
