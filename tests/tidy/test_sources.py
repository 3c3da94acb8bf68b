"""Modules and the public interface have docstrings, and scripts are executable."""

import ast
from pathlib import Path

from tests.support.sources import ROOT, python_files, repository_files, tree


def test_every_module_says_what_it_is_for() -> None:
    silent = [path for path in python_files() if tree(path).body and not ast.get_docstring(tree(path))]
    assert not silent


def test_every_function_and_class_of_a_public_module_is_explained() -> None:
    """Elsewhere a name may say enough, and a docstring that repeats it is deleted."""
    silent = [
        f"{path}:{node.lineno} {node.name}"
        for path in python_files("trizone")
        if path.count("/") == 1
        for node in tree(path).body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef)
        and not node.name.startswith("_")
        and not ast.get_docstring(node)
        and not _is_record(node)
    ]
    assert not silent


def _is_record(node: ast.stmt) -> bool:
    """Whether a class has fields and nothing else: its name and theirs may say enough."""
    return isinstance(node, ast.ClassDef) and all(isinstance(field, ast.AnnAssign) for field in node.body)


def test_scripts_can_be_run() -> None:
    folders = (Path("tools"), Path(".ci"))
    found = [Path(path) for path in repository_files()]
    scripts = [path for path in found if path.parent in folders and path.name != "__init__.py"]
    assert scripts
    assert not [path for path in scripts if not (ROOT / path).stat().st_mode & 0o111]
