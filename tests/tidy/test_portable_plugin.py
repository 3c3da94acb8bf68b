"""The modules that `trizone run --pytest` loads into a project need only Python 3.10 and its standard library."""

import ast
import sys

import pytest

from tests.support.sources import ROOT, module_of, python_files, tree
from trizone.testing.redirect.outside import DECODER, is_portable

MODULES = {module_of(path): path for path in python_files("trizone")}
OF_THE_PROJECT = {"pytest", "_pytest", "boto3", "botocore"}
AFTER_3_10 = {
    *("tomllib", "annotationlib", "compression", "Self", "Unpack", "Never", "LiteralString", "NotRequired", "Required"),
    *("assert_never", "override", "StrEnum", "UTC", "TaskGroup", "ExceptionGroup", "BaseExceptionGroup", "add_note"),
    *("co_qualname", "co_positions", "file_digest", "batched", "chdir", "process_group"),
}
RUN_BY_OTHER_PYTHONS = {
    "tools/python_rank.py": (3, 8),
    "trizone/__init__.py": (3, 8),  # tools/python_rank.py reads it
    "trizone/testing/handlers/python_runner.py": (3, 8),
    "trizone/testing/server/tox_plugin.py": (3, 10),
}
NEED_AN_INSTALLATION = {
    "trizone.in_process",
    "trizone.toolkit.client.cluster_client",
    "trizone.toolkit.client.cluster_routers",
    "trizone.toolkit.client.direct_status",
    "trizone.toolkit.client.relayed_status",
    "trizone.toolkit.client.router_client",
    "trizone.toolkit.client.target",
    "trizone.cluster.runtime.imports",
}
"""Imported on first use, which then explains that."""


def at_run_time(node):
    """Yield the nodes of a tree, except those that only a type checker reads."""
    yield node
    if not (isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING"):
        for child in ast.iter_child_nodes(node):
            yield from at_run_time(child)


def unportable(module):
    imported, names = set(), set()
    for node in at_run_time(module):
        if isinstance(node, ast.Import):
            imported |= {each.name for each in node.names}
        elif isinstance(node, ast.ImportFrom):
            imported |= {node.module} | {f"{node.module}.{each.name}" for each in node.names} & MODULES.keys()
        names |= {getattr(node, field, None) for field in ("attr", "module", "name", "arg")}
        if isinstance(node, ast.Name) and node.id.endswith("ExceptionGroup"):
            names.add(node.id)
    available = OF_THE_PROJECT | {DECODER} | sys.stdlib_module_names
    missing = {each for each in imported if not is_portable(each) and each.partition(".")[0] not in available}
    return missing - NEED_AN_INSTALLATION | names & AFTER_3_10


def test_the_portable_modules_need_nothing_else():
    paths = [path for name, path in MODULES.items() if is_portable(name)]
    assert "trizone/testing/redirect/redirect.py" in paths
    assert not {path: found for path in paths if (found := unportable(tree(path)))}
    for path in paths:
        ast.parse((ROOT / path).read_text(), path, feature_version=(3, 10))


@pytest.mark.parametrize(("path", "version"), RUN_BY_OTHER_PYTHONS.items())
def test_the_other_files_that_users_pythons_run_keep_to_their_syntax(path, version):
    ast.parse((ROOT / path).read_text(), path, feature_version=version)


@pytest.mark.parametrize(
    "source",
    [
        "import msgspec",
        "import tomllib",
        "from typing import Self",
        "def f():\n    from trizone.toolkit.local import ports",
        "frame.f_code.co_qualname",
    ],
)
def test_the_search_finds_them(source):
    assert unportable(ast.parse(source))
