"""Every mutant that is defined is also registered and tested, through `tests/support/mutants/`."""

import ast
import importlib
import re

from tests.support.mutants.registry import Mutants
from tests.support.sources import ROOT, imported_modules, python_files, tree

OWN = ("tests/support/mutants/", "tests/tidy/test_mutants.py", "tests/unit/tools/test_mutants.py")
UNCHECKED_PATCH = re.compile(r"\bpatch(\.object|\.multiple)?\(|patch\.setattr\(")


def text_of(path):
    return (ROOT / path).read_text("utf-8")


def files_with_mutants():
    return [path for path in python_files("tests") if not path.startswith(OWN) and ".mutants" in text_of(path)]


def unregistered(module):
    """Return the functions of a module that are not tests, fixtures or registered, and that it never uses."""
    used = {node.id for node in ast.walk(module) if isinstance(node, ast.Name)}
    return [
        node.name
        for node in module.body
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        if node.name not in used and not node.name.startswith("test_")
        if all(ast.unparse(each) == "contextmanager" for each in node.decorator_list)
    ]


def test_every_mutant_is_registered():
    assert not {path: names for path in files_with_mutants() if (names := unregistered(tree(path)))}


def test_a_forgotten_mutant_is_recognized():
    code = "def forgotten(): ...\n@contextmanager\ndef also(): ...\n@MUTANTS.register(plan, 'x')\ndef known(): ..."
    assert unregistered(ast.parse(code)) == ["forgotten", "also"]


def test_a_test_imports_every_file_of_mutants():
    files = files_with_mutants()
    imported = {name for path in files if "/test_" in path for name in imported_modules(tree(path))}
    assert {name_of(path) for path in files if "/test_" not in path} <= imported


def test_every_group_of_mutants_has_its_tests():
    """The mutants of integration tests need asynchronous fixtures, so plain test functions run them."""
    paths = [path for path in files_with_mutants() if not path.startswith("tests/integration/")]
    members = [(path, *each) for path in paths for each in vars(importlib.import_module(name_of(path))).items()]
    tested = {getattr(value, "mutants", None) for _, name, value in members if name.startswith("Test")}
    assert not [(path, name) for path, name, value in members if isinstance(value, Mutants) and value not in tested]


def name_of(path):
    return path.removesuffix(".py").replace("/", ".")


def test_mutants_use_only_patches_that_check_signatures():
    for path in files_with_mutants():
        for node in tree(path).body:
            if "mutants" in path or ".register(" in "".join(map(ast.unparse, getattr(node, "decorator_list", ()))):
                assert not UNCHECKED_PATCH.search(ast.unparse(node)), f"{path}:{node.lineno}: use `replaced`"


def test_no_simulation_or_property_test_expects_a_failed_assertion_by_itself():
    paths = [path for path in python_files("tests") if path.startswith(("tests/simulation/", "tests/property/"))]
    found = [path for path in paths if re.search(r"(raises|suppress)\(+AssertionError", text_of(path))]
    assert not found, "register a mutant with its symptom"
