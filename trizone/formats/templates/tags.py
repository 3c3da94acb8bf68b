"""Gives a stack's tags to the tables in its template, as CloudFormation does."""

from typing import Any

from trizone.formats.templates import kinds
from trizone.formats.templates.document import listed, members
from trizone.formats.templates.intrinsics import function_of


def add_tags(resource: dict[str, Any], tags: Any) -> None:
    """Add `tags`, a mapping or a list, to a table's resource. The table's own tags win.

    Other resources stay as they are, and so do tags that an intrinsic function computes.
    """
    if isinstance(tags, list):
        tags = {each["Key"]: each.get("Value") for each in tags if isinstance(members(each).get("Key"), str)}
    if not members(tags) or function_of(tags):
        return
    properties = members(resource.get("Properties"))
    kind = resource.get("Type")
    if kind == kinds.SIMPLE_TABLE:
        own = properties.get("Tags") or {}
        if isinstance(own, dict) and not function_of(own):
            properties["Tags"] = tags | own
    elif kind == kinds.TABLE:
        _extend_tag_list(properties, tags)
    elif kind == kinds.GLOBAL_TABLE:
        for replica in listed(properties.get("Replicas")):
            _extend_tag_list(members(replica), tags)


def _extend_tag_list(properties: dict[str, Any], tags: dict[str, Any]) -> None:
    """Add the tags whose keys are missing from the `Tags` list of a table or replica."""
    own = properties.get("Tags") or []
    if function_of(properties) or not isinstance(own, list):
        return
    taken = {str(members(each).get("Key")) for each in own}
    added = [{"Key": key, "Value": value} for key, value in tags.items() if key not in taken]
    properties["Tags"] = [*own, *added]
