"""Tests share code through helper modules, and suites share it through `tests/support/`."""

import ast
import re

from tests.support.sources import ROOT, imported_modules, python_files, tree

SHARED = ("tests.support", "tests.tiers", "tests.simulation.checkers", "tests.simulation.workloads")
ALSO = {
    "tests/integration/": ("tests.clients.environments", "tests.support.doc_commands"),
    "tests/unit/storagenode/feeds/": ("tests.property.worlds",),
    "tests/unit/tools/": ("tests.chaos.harness", "tests.fuzz"),
}


def imports_of_tests():
    files = python_files()
    modules = {path.removesuffix(".py").replace("/", ".") for path in files if path.startswith("tests/")}
    return [(path, name) for path in files for name in imported_modules(tree(path)) & modules]


def test_no_file_imports_a_test_module():
    assert not [(path, name) for path, name in imports_of_tests() if ".test_" in name or name.endswith(".conftest")]


def test_a_suite_imports_only_itself_and_what_is_shared():
    def allowed(path):
        own = ".".join(path.split("/")[:2])
        listed = [name for folder, names in ALSO.items() if path.startswith(folder) for name in names]
        return (own,) if own == "tests.support" else (own, *SHARED, *listed)

    assert not [(path, name) for path, name in imports_of_tests() if not name.startswith(allowed(path))]


def test_no_fixture_gets_lazy_partitions_by_default():
    """Their writes are not replicated. Clusters with several regions or auto-admins never have them."""
    suites = ("tests/integration/", "tests/conformance/", "tests/clients/")
    undecided = [
        f"{path}:{call.lineno}"
        for path in python_files("tests")
        if path.startswith(suites)
        for call in calls_in_fixtures(path)
        if ast.unparse(call.func) in ("Cluster", "trizone.Cluster")
        and {keyword.arg for keyword in call.keywords}.isdisjoint({"lazy_partitions", "other_regions", "auto_admins"})
    ]
    assert not undecided, "pass lazy_partitions=False, or True to test them"


def calls_in_fixtures(path):
    for function in tree(path).body:
        if any("fixture" in ast.unparse(each) for each in getattr(function, "decorator_list", ())):
            yield from (node for node in ast.walk(function) if isinstance(node, ast.Call))


def test_every_benchmark_has_a_test_that_runs_it():
    """CI itself runs the cost budgets."""
    tests = "".join(path.read_text() for path in ROOT.glob("tests/integration/benchmarks/test_*.py"))
    commands = {name.removesuffix(".__main__") for name in re.findall(r'(?:output_of\(\s*f?|"-m", )"([\w.]+)', tests)}
    files = [path for path in python_files("bench") if '__name__ == "__main__"' in (ROOT / path).read_text()]
    programs = {path.removesuffix(".py").removesuffix("/__main__").replace("/", ".") for path in files}
    assert programs - commands == {"bench.cost"}, "run each at a tiny size in tests/integration/benchmarks/"
