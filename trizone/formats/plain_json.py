"""Converts between attribute values and plain JSON without loss.

Numbers keep their digits. Types that JSON lacks are tagged objects, such as {"$SS": ["a"]} and {"$B": "AQ=="}, and
{"$M": …} wraps a map that looks like one of those.
"""

import json
from collections import Counter
from typing import Any, Final

from trizone.dynamo.values import AttributeValue

_TAGS: Final = frozenset({"$B", "$SS", "$NS", "$BS", "$M"})


class ExactNumber(str):
    """A JSON number as it was written: a float would lose digits."""


def plain_text(value: AttributeValue, indent: str | None = None) -> str:
    """Format a value as plain JSON: on one line, or with `indent` ("" at the top) on a line for each member."""
    ((kind, content),) = value.items()
    inner = None if indent is None else indent + "  "
    match kind:
        case "N":
            return str(content)
        case "NULL":
            return "null"
        case "S" | "BOOL":
            return _quoted(content)
        case "L":
            return _enclosed("[]", [plain_text(each, inner) for each in content], indent)
        case "M":
            members = [f"{_quoted(name)}: {plain_text(each, inner)}" for name, each in content.items()]
            text = _enclosed("{}", members, indent)
            return f'{{"$M": {text}}}' if _is_tagged(content) else text
    text = _enclosed("[]", content, None) if kind == "NS" else _quoted(content)
    return f'{{"${kind}": {text}}}'


def brief_text(value: AttributeValue, length: int) -> str:
    """Return the first `length` characters of `plain_text` and an ellipsis, without visiting the rest of the value."""
    # Each element takes at least one character. All levels zip with this iterator, so they keep `length` in total.
    room = iter(range(length))

    def pruned(whole: AttributeValue) -> AttributeValue:
        ((kind, content),) = whole.items()
        if kind == "M":
            pairs = zip(content.items(), room, strict=False)
            return {kind: {name[:length]: pruned(each) for (name, each), _ in pairs}}
        if isinstance(content, list):
            elements = zip(content, room, strict=False)
            return {kind: [pruned(each) if kind == "L" else each[:length] for each, _ in elements]}
        return {kind: content[: length + 1] if isinstance(content, str) else content}

    text = plain_text(pruned(value))
    return text if len(text) <= length else text[:length] + "…"


def parse_plain(text: str) -> AttributeValue:
    """Parse plain JSON into an attribute value, without validating it. Raises ValueError."""
    try:
        return typed_value(parse_exact(text), tags=True)
    except RecursionError:
        raise ValueError("The value is nested too deeply") from None


def parse_exact(text: str) -> Any:
    """Decode JSON, with its numbers as `ExactNumber`s. Raises ValueError, also if an object repeats a name."""
    try:
        value = json.loads(
            text,
            parse_float=ExactNumber,
            parse_int=ExactNumber,
            parse_constant=ExactNumber,
            object_pairs_hook=_distinct,
        )
        _quoted(value).encode()  # fails on a lone surrogate
        return value
    except UnicodeEncodeError:
        raise ValueError("The text has a \\u escape that is only half of a character") from None
    except json.JSONDecodeError as error:
        raise ValueError(f"Invalid JSON at line {error.lineno}, column {error.colno}: {error.msg}") from None
    except RecursionError:
        raise ValueError("The value is nested too deeply") from None


def _distinct(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members = dict(pairs)
    if len(members) < len(pairs):
        repeated, _ = Counter(name for name, _ in pairs).most_common(1)[0]
        raise ValueError(f"The name {repeated!r} appears twice")
    return members


def typed_value(value: Any, *, tags: bool) -> AttributeValue:
    """Convert a result of `parse_exact` to an attribute value. Without `tags`, every object is a map."""
    match value:
        case ExactNumber():
            return {"N": str(value)}
        case str():
            return {"S": value}
        case bool():
            return {"BOOL": value}
        case list():
            return {"L": [typed_value(each, tags=tags) for each in value]}
        case dict():
            tag, content = next(iter(value.items())) if tags and _is_tagged(value) else ("$M", value)
            if tag == "$M" and isinstance(content, dict):
                return {"M": {name: typed_value(each, tags=tags) for name, each in content.items()}}
            return {tag[1:]: json.loads(json.dumps(content))}  # numbers become ordinary strings
    return {"NULL": True}


def _is_tagged(members: dict[str, Any]) -> bool:
    return len(members) == 1 and members.keys() <= _TAGS


def _quoted(content: object) -> str:
    return json.dumps(content, ensure_ascii=False)


def _enclosed(brackets: str, parts: list[str], indent: str | None) -> str:
    if indent is None or not parts:
        return brackets[0] + ", ".join(parts) + brackets[1]
    return brackets[0] + ",".join(f"\n{indent}  {part}" for part in parts) + f"\n{indent}{brackets[1]}"
