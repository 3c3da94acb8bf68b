"""No modules import each other, directly or through others, not even for types or inside a function."""

import ast
from graphlib import CycleError, TopologicalSorter

from tests.support.sources import PACKAGES, module_of, python_files, statements, tree


def imports_of(source, modules):
    for node in statements(source):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            names = (f"{node.module}.{alias.name}" for alias in node.names)
            yield from (name if name in modules else node.module for name in names)


def cycle_in(sources):
    try:
        TopologicalSorter({name: set(imports_of(source, sources)) for name, source in sources.items()}).prepare()
    except CycleError as error:
        return error.args[1]
    return []


def test_no_import_cycle():
    assert not cycle_in({module_of(path): tree(path) for path in python_files(*PACKAGES)})


def test_a_cycle_is_found_in_every_form_of_import():
    sources = {"p.a": "from p import b", "p.b": "if TYPE_CHECKING: from p.c import C", "p.c": "def f(): import p.a"}
    assert set(cycle_in({name: ast.parse(text) for name, text in sources.items()})) == set(sources)
