"""Gives a stack's tags to the tables in its template, as CloudFormation does."""

from __future__ import annotations

from typing import Any

from trizone.formats.templates import kinds
from trizone.formats.templates.document import listed, members
from trizone.formats.templates.intrinsics import function_of


def add_tags(resource: dict[str, Any], tags: Any) -> None:
    """Add those of a mapping or list of tags whose keys the table lacks. Other resources stay as they are."""
    if isinstance(tags, list):
        tags = {each["Key"]: each.get("Value") for each in tags if isinstance(members(each).get("Key"), str)}
    if not members(tags) or function_of(tags):
        return
    properties, kind = members(resource.get("Properties")), str(resource.get("Type"))
    if kind == kinds.SIMPLE_TABLE and isinstance(own := properties.get("Tags") or {}, dict) and not function_of(own):
        properties["Tags"] = tags | own
    holders = {kinds.TABLE: [properties], kinds.GLOBAL_TABLE: listed(properties.get("Replicas"))}
    for holder in map(members, holders.get(kind, ())):
        if not function_of(holder) and isinstance(own := holder.get("Tags") or [], list):
            taken = {str(members(each).get("Key")) for each in own}
            holder["Tags"] = [*own, *({"Key": key, "Value": value} for key, value in tags.items() if key not in taken)]
