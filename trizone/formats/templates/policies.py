"""Inspects and prunes the resource policies of a template's tables.

`stack.py` drops the parts of a policy whose values only AWS knows. That can leave a statement incomplete, and dropping
part of a Deny grants more access than the template meant.

Templates may be malformed, so `members(x)` gives an empty dict for anything but a dict, and `listed(x)` always a list.
"""

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from trizone.formats.templates.document import listed, members
from trizone.formats.templates.errors import TemplatePath


def may_deny(resources: dict[str, Any], path: TemplatePath) -> bool:
    """Return whether the part of a policy at `path` may deny access, because it is not within an Allow statement."""
    node: Any = {"Resources": resources}
    for step in path:
        if "Effect" in members(node):  # this is the statement that encloses the part
            break
        node = node[step] if isinstance(node, list) and isinstance(step, int) else members(node).get(str(step))
    return members(node).get("Effect") != "Allow"


def without_incomplete_statements(node: Any) -> Any:
    """Copy a table's properties, dropping each statement without a principal or resource, and any policy left empty."""
    if isinstance(node, list):
        return [without_incomplete_statements(each) for each in node]
    if not isinstance(node, dict):
        return node
    kept = {name: without_incomplete_statements(each) for name, each in node.items() if name != "ResourcePolicy"}
    policy = members(node.get("ResourcePolicy"))
    document = policy.get("PolicyDocument")
    if isinstance(document, dict):
        statements = [each for each in listed(document.get("Statement")) if _is_whole(members(each))]
        if not statements:
            return kept
        policy = policy | {"PolicyDocument": document | {"Statement": statements}}
    if policy:
        kept["ResourcePolicy"] = policy
    return kept


def _is_whole(statement: dict[str, Any]) -> bool:
    """Return whether a statement still has both a principal and a resource."""
    has_principal = statement.get("Principal") or "NotPrincipal" in statement
    return bool(has_principal and statement.keys() & {"Resource", "NotResource"})


def denials(node: Any) -> Iterator[dict[str, Any]]:
    """Yield the Deny statements of all policies in these properties."""
    text = members(node).get("PolicyDocument")
    if members(node).get("Effect") == "Deny":
        yield node
    elif isinstance(text, str):
        with suppress(ValueError, RecursionError):
            yield from denials(json.loads(text))
    elif isinstance(node, dict | list):
        children = node.values() if isinstance(node, dict) else node
        for each in children:
            yield from denials(each)
