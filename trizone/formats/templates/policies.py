"""The statements of resource policies in templates, some of which may have unknown values."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from trizone.formats.templates.document import listed, members
from trizone.formats.templates.errors import TemplatePath


def may_deny(resources: dict[str, Any], path: TemplatePath) -> bool:
    """Return whether the part of a policy at this path of the template is, or may be, in a Deny or hold one."""
    node: Any = {"Resources": resources}
    for step in path:
        if "Effect" in members(node):
            break
        node = node[step] if isinstance(node, list) and isinstance(step, int) else members(node).get(str(step))
    return members(node).get("Effect") != "Allow"


def without_emptied(node: Any) -> Any:
    """Return properties without statements that have lost all principals or resources, and empty policies."""
    if isinstance(node, list):
        return [without_emptied(each) for each in node]
    if not isinstance(node, dict):
        return node
    kept = {name: without_emptied(each) for name, each in node.items() if name != "ResourcePolicy"}
    policy = members(node.get("ResourcePolicy"))
    if isinstance(document := policy.get("PolicyDocument"), dict):
        statements = [each for each in listed(document.get("Statement")) if _is_whole(members(each))]
        policy = policy | {"PolicyDocument": document | {"Statement": statements}} if statements else {}
    return kept | ({"ResourcePolicy": policy} if policy else {})


def _is_whole(statement: dict[str, Any]) -> bool:
    has_principal = statement.get("Principal") or "NotPrincipal" in statement
    return bool(has_principal and statement.keys() & {"Resource", "NotResource"})


def denials(node: Any) -> Iterator[dict[str, Any]]:
    """Yield the Deny statements of all policies in these properties."""
    if members(node).get("Effect") == "Deny":
        yield node
    elif isinstance(text := members(node).get("PolicyDocument"), str):
        with suppress(ValueError, RecursionError):
            yield from denials(json.loads(text))
    elif isinstance(node, dict | list):
        for each in node.values() if isinstance(node, dict) else node:
            yield from denials(each)
