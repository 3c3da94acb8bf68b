"""Inspects the resource policies of a template's tables. The template may be malformed."""

from typing import Any

from trizone.formats.templates.document import members
from trizone.formats.templates.errors import TemplatePath


def is_in_allow(resources: dict[str, Any], path: TemplatePath) -> bool:
    """Return whether the part of a policy at `path` lies within an Allow statement."""
    node: Any = {"Resources": resources}
    for step in path:
        if "Effect" in members(node):  # this is the statement that encloses the part
            break
        node = node[step] if isinstance(node, list) and isinstance(step, int) else members(node).get(str(step))
    return members(node).get("Effect") == "Allow"
