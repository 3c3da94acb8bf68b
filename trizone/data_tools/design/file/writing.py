"""Writes a design file. Whatever characters names and values have, they are read back as they were."""

import re
import textwrap
from collections.abc import Iterator, Mapping
from decimal import Decimal
from typing import Any, Final

from trizone.data_tools.design.model import KeyPath
from trizone.dynamo.values import AttributeValue, Item

WIDTH: Final = 120
_BARE_KEY: Final = re.compile(r"[A-Za-z0-9_-]+")
_ESCAPES: Final = {'"': '\\"', "\\": "\\\\", "\n": "\\n", "\r": "\\r", "\t": "\\t"}
_GROUPED_MIN: Final = 10_000
_GROUPED_KEYS: Final = ("count", "distinct", "per_second", "read_units", "write_units")
"""The keys whose numbers get digit separators from `_GROUPED_MIN` on."""


def toml_text(document: Mapping[str, Any], comments: Mapping[KeyPath, str] = {}) -> str:
    """Return the TOML of a document that `design_of` takes. A comment goes above the section or key with its path.

    Members that are None are left out. Raises TypeError for a value that TOML lacks.
    """
    return "\n".join(_section((), document, comments)).strip("\n") + "\n"


def plain_value(value: AttributeValue) -> Any:
    """Convert a canonical DynamoDB value to its form in `items`, `choices`, `where` or `set`."""
    ((kind, content),) = value.items()
    match kind:
        case "S" | "BOOL":
            return content
        case "N":
            number = Decimal(content)
            return int(number) if number.adjusted() < 18 and number == int(number) else number  # TOML has 64 bits
        case "L":
            return [plain_value(each) for each in content]
        case "M":
            looks_tagged = len(content) == 1 and next(iter(content)).startswith("$")
            return {"$M": plain_item(content)} if looks_tagged else plain_item(content)
        case "NS":
            return {"$NS": [plain_value({"N": each}) for each in content]}
    return {f"${kind}": content}


def plain_item(item: Item) -> dict[str, Any]:
    """Convert a DynamoDB item to an element of an entity's `items`."""
    return {name: plain_value(value) for name, value in item.items()}


def constant(value: AttributeValue) -> Any:
    """Return the member of `attributes` for a constant. There a string is a template, and a table is a rule."""
    if "S" in value:
        return template_literal(value["S"])
    return {"value": plain_value(value)} if "M" in value else plain_value(value)


def template_literal(text: str) -> str:
    """Escape the text for use in a template or a format."""
    return text.replace("{", "{{").replace("}", "}}")


def _section(path: KeyPath, table: Mapping[str, Any], comments: Mapping[KeyPath, str]) -> Iterator[str]:
    """Yield the lines of a section, and then those of its subsections."""
    inner = {key: value for key, value in table.items() if isinstance(value, Mapping) and _is_section((*path, key))}
    own = {key: value for key, value in table.items() if key not in inner and value is not None}
    if own or not inner or path in comments:
        yield ""
        yield from _comment(comments.get(path, ""))
        if path:
            yield f"[{'.'.join(_key(str(key)) for key in path)}]"
    for key, value in own.items():
        yield from _comment(comments.get((*path, key), ""))
        if key == "items" and len(path) == 2 and isinstance(value, list) and value:
            yield "items = ["
            for item in value:
                yield f"  {_inline(item)},"
            yield "]"
        else:
            yield _member(key, value)
    for key, value in inner.items():
        yield from _section((*path, key), value, comments)


def _is_section(path: KeyPath) -> bool:
    """Return whether the table at this path gets a [header], rather than being written inline."""
    match path:
        case (_,) | ("tables" | "entities" | "patterns", _) | ("entities", _, "attributes"):
            return True
        case ("tables", _, "indexes") | ("tables", _, "indexes", _):
            return True
    return False


def _comment(text: str) -> list[str]:
    return [f"# {line}" for line in textwrap.wrap("".join(map(_visible, text)), WIDTH - 2)]


def _member(key: str, value: object) -> str:
    is_grouped = key in _GROUPED_KEYS and type(value) is int and value >= _GROUPED_MIN
    text = f"{value:_}" if is_grouped else _inline(value)
    return f"{_key(key)} = {text}"


def _inline(value: object) -> str:
    match value:
        case bool():
            return str(value).lower()
        case str():
            return _quoted(value)
        case int() | float():
            return str(value)
        case Decimal():
            return f"{value}.0" if value.as_tuple().exponent == 0 else str(value).lower().replace("infinity", "inf")
        case list() | tuple():
            return f"[{', '.join(map(_inline, value))}]"
        case Mapping():
            members = ", ".join(_member(key, each) for key, each in value.items() if each is not None)
            return f"{{ {members} }}" if members else "{}"
    raise TypeError(f"TOML has no {type(value).__name__}")


def _key(key: str) -> str:
    return key if _BARE_KEY.fullmatch(key) else _quoted(key)


def _quoted(text: str) -> str:
    return '"' + "".join(_ESCAPES.get(each) or _visible(each) for each in text) + '"'


def _visible(character: str) -> str:
    if character.isprintable():
        return character
    return f"\\u{ord(character):04X}" if ord(character) <= 0xFFFF else f"\\U{ord(character):08X}"
