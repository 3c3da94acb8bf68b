"""CI runs every test function always or in its rotation, or lists it with a reason."""

import ast
import json
import re
import subprocess
from fnmatch import filter as matching
from importlib.util import find_spec
from pathlib import PurePosixPath

import pytest

from tests.support.doc_commands import cited_tests
from tests.support.sources import HAS_GIT, ROOT, python_files, tree
from tests.tiers.exceptions import CONTAINERS, DOWNLOADS, EXCEPTIONS, reason_for
from tests.tiers.history import head, new_tests
from tests.tiers.plans import COMPUTING, PYTEST, REAL_TIME
from tests.tiers.rotation import Case, first_cases, rotating_cases

ALWAYS, ROTATING = "always", "rotating"


@pytest.fixture
def collect(tmp_path):
    def run(*arguments):
        subprocess.check_call([*PYTEST, "--co", "-qq", f"--catalog={tmp_path}/cases.json", *arguments], cwd=ROOT)
        return [Case(*each) for each in json.loads((tmp_path / "cases.json").read_text())]

    return run


def group_of(case):
    """Say when CI runs the function with this first case, or why it never does. None means that it is forgotten."""
    has_stage = "/".join(case.test.split("/")[:2]) in (*COMPUTING, *REAL_TIME)
    if has_stage and case.tier in ("standard", "extended"):
        return ALWAYS
    return ROTATING if has_stage and rotating_cases([case]) else reason_for(case.function)


def defined_tests(prefix, parent):
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            yield from defined_tests(f"{prefix}::{node.name}", node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test_"):
            yield f"{prefix}::{node.name}"


@pytest.mark.extended
def test_every_function_runs_always_or_rotates_or_is_listed(collect):
    groups = {case.function: group_of(case) for case in first_cases(collect("tests"))}
    files = [path for path in python_files("tests") if "/test_" in path]
    if not find_spec("trizone.dynamo._item_scan"):  # without a compiler, this file skips its own collection
        files.remove("tests/property/dynamo/test_item_scan.py")
    defined = {function for path in files for function in defined_tests(path, tree(path))}
    forgotten = sorted(function for function in {*defined, *groups} if not groups.get(function))
    assert not forgotten, "give each a case that CI can run, or list it in tests/tiers/exceptions.py"
    for reason, patterns in EXCEPTIONS.items():
        excepted = [function for function, group in groups.items() if group == reason]
        assert not [pattern for pattern in patterns if not matching(excepted, pattern)], "these except nothing"


def citations(page):
    """Yield each cited test's name with its file, or with the folder if that file has stories."""
    for path, name in cited_tests(page):
        yield path if "/test_" in path else str(PurePosixPath(path).parent), name


@pytest.mark.extended
def test_a_case_of_every_test_that_the_guarantees_cite_runs_always(collect):
    cited = set(citations((ROOT / "docs/running/guarantees.md").read_text()))
    cases = collect(*{place for place, _ in cited})
    missing = []
    for place, name in sorted(cited):
        own = [each for each in cases if each.test.startswith(place) and re.search(rf"(::|\[){name}\b", each.test)]
        if not {ALWAYS, DOWNLOADS, CONTAINERS}.intersection(map(group_of, own)):
            missing.append(f"{place}: {name}")
    assert cited
    assert not missing, "give each a short case that is not slow"


MARKED = """
import pytest
extended, slow, soak = pytest.mark.extended, pytest.mark.slow, pytest.mark.soak
CASES = [pytest.param(at, marks=marks) for at, marks in enumerate([extended, (), extended, slow, soak])]

@pytest.mark.rotating_repeats
@pytest.mark.parametrize("case", CASES)
def test_repeats(case): ...

@pytest.mark.rotating
@pytest.mark.parametrize("case", CASES)
def test_whole(case): ...

@pytest.mark.extended_once
@pytest.mark.parametrize("a", "xy")
@pytest.mark.parametrize("b", "xy")
def test_once(a, b): ...
"""


@pytest.mark.extended
def test_the_markers_move_cases_to_later_tiers_only(collect, tmp_path):
    (file := tmp_path / "test_marked.py").write_text(MARKED)
    cases = collect(str(file), "-c", "pyproject.toml", "-p", "tests.tiers.plugin")
    assert [each.tier for each in cases] == [
        *("extended", "standard", "rotating", "slow", "soak"),
        *("rotating", "rotating", "rotating", "slow", "soak"),
        *("extended", "slow", "slow", "slow"),
    ]


@pytest.mark.parametrize(
    ("tiers", "rotated"),
    [("extended rotating slow rotating", [1, 3]), ("slow rotating", [1]), ("slow slow", [0]), ("extended slow", [])],
)
def test_the_rotation_has_every_rotating_case_or_else_a_slow_functions_first(tiers, rotated):
    cases = [Case(f"tests/chaos/test_a.py::test_it[{at}]", tier) for at, tier in enumerate(tiers.split())]
    assert rotating_cases(cases) == [cases[at] for at in rotated]


@pytest.mark.skipif(not HAS_GIT, reason="needs a git clone")
def test_new_tests_are_read_from_as_much_history_as_there_is(tmp_path, monkeypatch):
    def git(*words):
        settings = ("-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
        return subprocess.check_output(["git", *settings, *words], cwd=tmp_path, text=True).strip()

    def commit(**sources):
        for name, source in sources.items():
            (tmp_path / f"tests/unit/test_{name}.py").write_text(source)
        git("add", "tests")
        git("commit", "-m", "test")

    git("init")
    (tmp_path / "tests/unit").mkdir(parents=True)
    commit(a="def test_kept(): ...\ndef test_moved(): ...\n")
    commit(a="def test_kept(fixture): ...\n", b="def test_moved(): ...\nasync def test_new(): ...\n")
    assert head(tmp_path) == git("rev-parse", "HEAD")
    assert new_tests(tmp_path) == {("tests/unit/test_b.py", "test_new")}
    git("clone", "--depth=1", tmp_path.as_uri(), "shallow")
    assert new_tests(tmp_path / "shallow") == new_tests(tmp_path / "tests") == set()
    monkeypatch.setenv("PATH", "")
    assert (head(tmp_path), new_tests(tmp_path)) == ("", set())
