"""Lists the harmless values of an administrative request, for the audit log. Pure.

The operation's shape decides: switches, numbers, enumerations and a few names are listed. All other texts and all maps
are left out, since they hold templates, policies, tags, expressions or items. So is a value that does not fit its
shape, because a refused request is logged too.
"""

import re
from collections.abc import Mapping
from typing import Any, Final

from trizone.api.shapes.validation import OperationShape

NAME_MEMBERS: Final = frozenset({"IndexName", "RegionName", "AttributeName"})
HIDDEN_MEMBERS: Final = frozenset({"Parameters"})
NAME_LENGTH_MAX: Final = 255
ELEMENTS_MAX: Final = 20
_NUMBERS: Final = ("integer", "long", "double", "timestamp")
_PUNCTUATION: Final = re.compile(r"[,:\[\]]")
"""A name with these could pass for further values."""


def change_values(shape: OperationShape, body: Mapping[str, Any]) -> str:
    """Return a text such as `BillingMode:PROVISIONED,ReplicaUpdates[Delete[RegionName:eu-west-1]]`."""
    return _members(shape.model, shape.members, body)


def _members(model: Mapping[str, Any], members: Mapping[str, str], body: Mapping[str, Any]) -> str:
    """List the shortest first, so that a long member cannot push a switch beyond the end of the line."""
    parts = []
    for name, shape in members.items():
        if name in body and name not in HIDDEN_MEMBERS and (text := _value(model, model[shape], name, body[name])):
            parts.append(f"{name}[{text}]" if model[shape]["type"] in ("structure", "list") else f"{name}:{text}")
    return ",".join(sorted(parts, key=len))


def _value(model: Mapping[str, Any], shape: Mapping[str, Any], name: str, value: object) -> str:
    kind = shape["type"]
    if kind == "structure" and isinstance(value, dict):
        return _members(model, shape["members"], value)
    if kind == "list" and isinstance(value, list):
        texts = [text for each in value[:ELEMENTS_MAX] if (text := _value(model, model[shape["member"]], name, each))]
        return "][".join([*texts, "..."] if texts and len(value) > ELEMENTS_MAX else texts)
    if (kind == "boolean" and isinstance(value, bool)) or (kind in _NUMBERS and isinstance(value, int | float)):
        return str(value).lower()
    if kind == "string" and isinstance(value, str):
        if name in NAME_MEMBERS:
            return _PUNCTUATION.sub("*", value[:NAME_LENGTH_MAX])
        return value if value in shape.get("enum", ()) else ""
    return ""
