"""Tests share code through helper modules, and suites share it through `tests/support/`."""

from tests.support.sources import imported_modules, python_files, tree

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
