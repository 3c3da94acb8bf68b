"""Only `HostedReplica`, its Raft driver and its lifecycle assign their fields. Other modules call their transitions."""

import ast
import re
from functools import cache

import pytest

from tests.support.sources import PACKAGES, ROOT, python_files, tree

OWNERS = [f"storagenode/replicas/{name}.py" for name in ("hosted", "raft_driver", "lifecycle")]
NOT_REPLICAS = re.compile(r"self|query|.*\bstore")
"""The expressions that have fields of the same names."""


def assignments(module):
    """Yield the object and the attribute of each assignment, deletion and `setattr`."""
    for node in ast.walk(module):
        if isinstance(node, ast.Attribute) and not isinstance(node.ctx, ast.Load):
            yield ast.unparse(node.value), node.attr
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") == "setattr":
            yield ast.unparse(node.args[0]), getattr(node.args[1], "value", "")


@cache
def fields():
    return {name for owner in OWNERS for target, name in assignments(tree(owner)) if target == "self"}


def intrusions(module):
    return [
        f"{target}.{name}"
        for target, name in assignments(module)
        if target.endswith(("hosted", "hosted()", "raft", "lifecycle", ".splitting"))
        or (name in fields() and not NOT_REPLICAS.fullmatch(target))
    ]


def test_no_other_module_assigns_a_field_of_a_replica():
    paths = [path for path in python_files(*PACKAGES) if re.search(r"\bhosted\b", (ROOT / path).read_text())]
    assert "storagenode/replicas/registry.py" in paths
    assert not {path: found for path in paths if (found := intrusions(tree(path)))}


@pytest.mark.parametrize(
    "code",
    [
        "child.dropped = True",
        "self._hosted.steps += 1",
        "held, parent.splitting.held = [], None",
        "hosted.new_flag = True",
        "hosted.lifecycle.new_flag = True",
        "self._hosted().new_flag = True",
        "setattr(replicas[1], 'locked', True)",
    ],
)
def test_each_kind_of_assignment_is_recognized(code):
    assert len(intrusions(ast.parse(code))) == 1
