"""Converts the sections and values of a design file, and names the key of each mistake."""

import re
from collections.abc import Collection
from datetime import date, time
from decimal import Decimal
from difflib import get_close_matches
from typing import Any, Final, get_args

import msgspec

from trizone.cluster.runtime.text_files import suggestion
from trizone.data_tools.design.model import Comparison, Comparisons, DesignError, KeyPath, Operator
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import AttributeValue, canonical_value, compare
from trizone.formats.plain_json import ExactNumber, typed_value

NULL: Final = {"$NULL": True}
"""How a design file writes null, which TOML lacks."""
_BARE_KEY: Final = re.compile(r"[A-Za-z0-9_-]+")


def dotted(path: KeyPath) -> str:
    """Return the path as a dotted TOML key."""
    return ".".join(str(key) if _BARE_KEY.fullmatch(str(key)) else f'"{str(key)[:100]}"' for key in path)


def check_known(name: str, known: Collection[str], what: str, path: KeyPath) -> None:
    """Check that a name is known, or raise DesignError with the likely spelling. `what` completes "X is not …"."""
    if name not in known:
        by_case = {each.lower(): each for each in sorted(known)[:2_000]}
        matches = get_close_matches(name[:100].lower(), by_case, n=1)
        likely = by_case[matches[0]] if matches else None
        raise DesignError(f"{dotted((name,))} is not {what}.{suggestion(likely)}", path)


def section[Section: msgspec.Struct](raw: object, kind: type[Section], path: KeyPath) -> Section:
    """Convert a TOML table to a struct of this kind. Raises DesignError."""
    if not isinstance(raw, dict):
        raise DesignError(f"{dotted(path)} must be a table, such as [{dotted(path)}].", path)
    fields = {field.encode_name: field for field in msgspec.structs.fields(kind)}
    members = {}
    for key, value in raw.items():
        check_known(key, fields, f"a key of [{dotted(path)}]" if path else "a key of a design", (*path, key))
        plain: object = value
        if isinstance(value, Decimal):
            plain = float(value)
        elif isinstance(value, date):
            plain = str(value)
        try:
            members[fields[key].name] = value if fields[key].type is Any else msgspec.convert(plain, fields[key].type)
        except msgspec.ValidationError as error:
            # Reword msgspec's message in TOML's terms.
            problem = str(error).replace("`", "").replace("object", "table").replace(" | null", "").split(" - at ")[0]
            raise DesignError(f"{key} is not valid: {problem[0].lower()}{problem[1:200]}.", (*path, key)) from None
    for key, field in fields.items():
        if field.required and key not in raw:
            raise DesignError(f"[{dotted(path)}] lacks {key}.", path)
    return kind(**members)


def value_of(raw: object, path: KeyPath) -> AttributeValue:
    """Convert a TOML value to a DynamoDB attribute value. Raises DesignError."""
    try:
        return canonical_value(typed_value(_plain(raw), tags=True))
    except ApiError as error:
        raise DesignError(f"{dotted(path[-1:])} is not valid: {error.message[:300].rstrip('.')}.", path) from None
    except RecursionError, ValueError:
        raise DesignError(f"{dotted(path[-1:])} is too long or nested too deeply.", path) from None


def _plain(raw: object) -> object:
    """Convert a TOML value to the JSON that `typed_value` takes, in which a tag such as $M gives a type."""
    match raw:
        case bool() | str():
            return raw
        case int() | float() | Decimal():
            return ExactNumber(raw)
        case date() | time():
            return raw.isoformat()
        case {"$M": dict() as members, **others} if not others:
            return {"$M": {name: _plain(each) for name, each in members.items()}}
        case dict():
            return None if raw == NULL else {name: _plain(each) for name, each in raw.items()}
        case list():
            return [_plain(each) for each in raw]
    return None


def comparisons_of(raw: dict[str, Any], known: Collection[str], path: KeyPath) -> Comparisons:
    """Parse the conditions of `where` or `when`. Raises DesignError."""
    for name in raw:
        check_known(name, known, "an attribute of its entity", (*path, name))
    return {name: _comparison(each, (*path, name)) for name, each in raw.items()}


def _comparison(raw: Any, path: KeyPath) -> Comparison:
    """Parse a table with one operator, or a bare value, which means equality."""
    if not isinstance(raw, dict) or any(key.startswith("$") for key in raw):
        return Comparison("=", (value_of(raw, path),))
    if len(raw) != 1:
        raise DesignError(f"{dotted(path[-1:])} needs exactly one comparison; between has two bounds.", path)
    ((operator, operand),) = raw.items()
    check_known(
        operator, get_args(Operator.__value__), f"one of {', '.join(get_args(Operator.__value__))}", (*path, operator)
    )
    operands = operand if operator == "between" and isinstance(operand, list) else [operand]
    values = tuple(value_of(each, path) for each in operands)
    # `compare` gives None for values that cannot be ordered, and 1 if the first is greater.
    if operator == "between" and (len(values) != 2 or compare(*values) in (None, 1)):
        raise DesignError("between needs a lower and an upper bound of one type.", path)
    if operator == "begins_with" and not values[0].get("S"):
        raise DesignError("begins_with needs a string that is not empty.", path)
    if operator != "=" and compare(values[0], values[0]) is None:  # the type has no order
        raise DesignError(f"{operator} needs a string, a number or a binary value.", path)
    return Comparison(operator, values)
