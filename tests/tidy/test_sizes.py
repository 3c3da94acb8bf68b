"""Folders, files and classes stay small enough to have one job."""

from __future__ import annotations

import ast
import re
from collections import Counter

from tests.tidy.sources import PACKAGES, ROOT, python_files, tree

SOURCE_LINES_MAX = 500
TEST_LINES_MAX = 600
METHODS_MAX = 30
MODULES_MAX = 25
ONE_FILE_PER_OPERATION = "router/apis/"


def test_no_folder_has_too_many_modules():
    counts = Counter(path.rpartition("/")[0] for path in python_files() if not path.startswith(ONE_FILE_PER_OPERATION))
    assert not {folder: count for folder, count in counts.items() if count > MODULES_MAX}


def test_no_file_is_too_long():
    lengths = {path: (ROOT / path).read_text().count("\n") for path in python_files()}
    assert not {
        path: lines
        for path, lines in lengths.items()
        if lines > (TEST_LINES_MAX if path.startswith("tests/") else SOURCE_LINES_MAX)
    }


def classes_in(module):
    return {node.name: node for node in ast.walk(module) if isinstance(node, ast.ClassDef)}


def methods_of(node, classes):
    """The names of a class's methods and properties, with those inherited from `classes`."""
    names = {each.name for each in node.body if isinstance(each, ast.FunctionDef | ast.AsyncFunctionDef)}
    for base in node.bases:
        parent = classes.get(ast.unparse(base).partition("[")[0].rpartition(".")[2], node)
        if parent is not node:
            names |= methods_of(parent, classes)
    return names


def grammar_rules():
    grammar = (ROOT / "router/partiql/grammar.py").read_text()
    return {*re.findall(r"^\s*[?!]*([a-z_]+)\s*:", grammar, re.MULTILINE), *re.findall(r"-> ([a-z_]+)", grammar)}


def test_no_class_has_too_many_methods():
    by_file = {path: classes_in(tree(path)) for path in python_files(*PACKAGES)}
    everywhere = {name: node for classes in by_file.values() for name, node in classes.items()}
    exempt = {"router/partiql/build.py": grammar_rules()}
    counts = {
        (path, name): len(methods_of(node, everywhere | classes) - exempt.get(path, set()))
        for path, classes in by_file.items()
        for name, node in classes.items()
    }
    assert not {place: count for place, count in counts.items() if count > METHODS_MAX}


def test_inherited_methods_count():
    classes = classes_in(ast.parse("class A:\n def a(s): ...\nclass B(m.A[int]): ...\nclass C(B):\n def c(s): ..."))
    assert methods_of(classes["C"], classes) == {"a", "c"}
