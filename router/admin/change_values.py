"""Lists the harmless values of an administrative request, for the audit log. Pure.

The operation's shape decides: switches, numbers, enumerations and a few names are listed. All other texts and all maps
are left out, since they hold templates, policies, tags, expressions or items. So is a value that does not fit its
shape, because a refused request is logged too.
"""

import re
from collections.abc import Mapping, Set
from typing import Any, Final

from trizone.api.shapes.validation import OperationShape

NAME_MEMBERS: Final = frozenset({"IndexName", "RegionName", "AttributeName"})
HIDDEN_MEMBERS: Final = frozenset({"Parameters"})
HIDDEN_IF_ENCRYPTED: Final = HIDDEN_MEMBERS | {"AttributeName"}
NAME_LENGTH_MAX: Final = 255
ELEMENTS_MAX: Final = 20
_NUMBERS: Final = ("integer", "long", "double", "timestamp")
_PUNCTUATION: Final = re.compile(r"[,:\[\]]")
"""A name with these could pass for further values."""


def change_values(shape: OperationShape, body: Mapping[str, Any], *, is_encrypted: bool = False) -> str:
    """Return a text such as `BillingMode:PROVISIONED,ReplicaUpdates[Delete[RegionName:eu-west-1]]`.

    A cluster that `is_encrypted` leaves out the names of attributes too, since its logs are not.
    """
    return _members(shape.model, shape.members, body, HIDDEN_IF_ENCRYPTED if is_encrypted else HIDDEN_MEMBERS)


def _members(model: Mapping[str, Any], members: Mapping[str, str], body: Mapping[str, Any], hidden: Set[str]) -> str:
    """List the shortest first, so that a long member cannot push a switch beyond the end of the line."""
    parts = []
    for name, shape in members.items():
        if name in body and name not in hidden and (text := _value(model, model[shape], name, body[name], hidden)):
            parts.append(f"{name}[{text}]" if model[shape]["type"] in ("structure", "list") else f"{name}:{text}")
    return ",".join(sorted(parts, key=len))


def _value(model: Mapping[str, Any], shape: Mapping[str, Any], name: str, value: object, hidden: Set[str]) -> str:
    kind = shape["type"]
    if kind == "structure" and isinstance(value, dict):
        return _members(model, shape["members"], value, hidden)
    if kind == "list" and isinstance(value, list):
        element = model[shape["member"]]
        texts = [text for each in value[:ELEMENTS_MAX] if (text := _value(model, element, name, each, hidden))]
        return "][".join([*texts, "..."] if texts and len(value) > ELEMENTS_MAX else texts)
    if (kind == "boolean" and isinstance(value, bool)) or (kind in _NUMBERS and isinstance(value, int | float)):
        return str(value).lower()
    if kind == "string" and isinstance(value, str):
        if name in NAME_MEMBERS:
            return _PUNCTUATION.sub("*", value[:NAME_LENGTH_MAX])
        return value if value in shape.get("enum", ()) else ""
    return ""
