"""CI runs every test function always or in its rotation, or lists it with a reason. The commit alone chooses."""

import ast
import re
import shlex
import subprocess
from collections import Counter
from fnmatch import filter as matching
from importlib.util import find_spec
from pathlib import PurePosixPath

import pytest

from tests.support.doc_commands import cited_tests
from tests.support.sources import HAS_GIT, ROOT, python_files, tree
from tests.tiers import costs, plans
from tests.tiers.catalog import Case, collect, first_cases
from tests.tiers.changes import Changes, read_changes
from tests.tiers.exceptions import CONTAINERS, DOWNLOADS, EXCEPTIONS
from tests.tiers.results import COLLECTION, Finished, Result
from tests.tiers.rotation import (
    ALWAYS,
    CHANGES_SHARE_S,
    ROTATING,
    SLICES,
    group_of,
    mirroring,
    new_tests,
    rotating_files,
    slice_for,
)
from tests.tiers.summary import repeating_commands

FILES = [f"tests/chaos/test_{number}.py" for number in range(10 * SLICES)]


def slow(files, name="test_it"):
    return [Case(f"{file}::{name}", "slow") for file in files]


def defined_tests(prefix, parent):
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            yield from defined_tests(f"{prefix}::{node.name}", node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name.startswith("test_"):
            yield f"{prefix}::{node.name}"


@pytest.mark.extended
def test_every_function_runs_always_or_rotates_or_is_listed():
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
def test_a_case_of_every_test_that_the_guarantees_cite_runs_always():
    cited = set(citations((ROOT / "docs/running/guarantees.md").read_text()))
    cases = collect(*{place for place, _ in cited})
    missing = []
    for place, name in sorted(cited):
        own = [each for each in cases if each.file.startswith(place) and re.search(rf"(::|\[){name}\b", each.test)]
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
"""


@pytest.mark.extended
def test_the_markers_move_cases_to_the_rotation_but_no_slow_ones(tmp_path):
    (file := tmp_path / "test_marked.py").write_text(MARKED)
    cases = collect(str(file), "-c", "pyproject.toml", "-p", "tests.tiers.plugin", "-m", "slow and not soak")
    assert [each.tier for each in cases] == ["rotating", "slow", "rotating", "rotating", "rotating", "slow"]


@pytest.mark.parametrize(
    ("tiers", "rotated"),
    [("extended rotating slow rotating", [1, 3]), ("slow rotating", [1]), ("slow slow", [0]), ("extended slow", [])],
)
def test_the_rotation_has_every_rotating_case_or_else_a_slow_functions_first(tiers, rotated):
    cases = [Case(f"{FILES[0]}::test_it[{at}]", tier) for at, tier in enumerate(tiers.split())]
    assert [test for file in rotating_files(cases, {}) for test in file.tests] == [cases[at].test for at in rotated]


@pytest.mark.parametrize(
    ("suite", "tiers", "first", "group"),
    [
        ("unit", "slow standard", 1, ALWAYS),
        ("chaos", "soak slow extended", 2, ALWAYS),
        ("chaos", "soak slow slow", 1, ROTATING),
        ("chaos", "slow rotating", 1, ROTATING),
        ("chaos", "rotating extended", 1, ALWAYS),
        ("chaos", "soak", 0, None),
        ("units", "standard", 0, None),
        ("unknown", "slow", 0, None),
        ("clients", "slow", 0, DOWNLOADS),
        ("compose", "standard", 0, CONTAINERS),
    ],
)
def test_the_earliest_case_decides_when_a_function_runs(suite, tiers, first, group):
    cases = [Case(f"tests/{suite}/test_a.py::test_b[{at}::[]]", tier) for at, tier in enumerate(tiers.split())]
    assert first_cases(cases) == [cases[first]]
    assert group_of(cases[first]) == group


def test_commits_reach_every_slice_and_the_slices_cost_the_same():
    totals_s = Counter()
    for file in rotating_files(slow(FILES), {file: at + 1 for at, file in enumerate(FILES)}):
        totals_s[file.slice] += file.cost_s
    assert {slice_for(f"{commit:040x}") for commit in range(500)} == set(totals_s) == set(range(1, SLICES + 1))
    assert max(totals_s.values()) < 1.02 * min(totals_s.values())


def test_added_tests_join_the_rotation_and_move_no_other():
    def slices(cases):
        files = rotating_files(cases, dict.fromkeys(FILES[::2], 5))
        return {test: file.slice for file in files for test in file.tests}

    before, added = slices(slow(FILES[9:])), slow(FILES[:20], "test_more")
    after = slices(added + slow(FILES[9:]))
    assert before.items() < after.items()
    assert after.keys() - before.keys() == {case.test for case in added}


def test_the_closest_files_that_fit_get_the_share_for_changes():
    names = ("test_new", "test_edited", "triggers/test_a", "test_triggers", "triggers/test_long", "running/test_far")
    new, edited, inside, named, long, _ = paths = [f"tests/integration/{name}.py" for name in names]
    files = rotating_files(slow(paths), dict.fromkeys(paths, CHANGES_SHARE_S // 3) | {long: CHANGES_SHARE_S})
    changed = (new, edited, long, "router/triggers/runner.py", "docs/running/install.md")
    commits = [Changes(str(commit), changed, frozenset({(new, "test_it")})) for commit in range(20)]
    chosen = {tuple(file.path for file in mirroring(files, changes)) for changes in commits}
    assert chosen == {(new, edited, inside), (new, edited, named)}
    assert mirroring(files, Changes()) == []


def test_only_new_tests_that_always_run_are_repeated():
    tiers = {"TestA::test_new[1]": "extended", "test_slow": "slow", "test_old": "standard"}
    cases = [Case(f"{FILES[0]}::{name}", tier) for name, tier in tiers.items()]
    changes = Changes(new_tests=frozenset({(FILES[0], "test_new"), (FILES[0], "test_slow"), (FILES[1], "test_old")}))
    assert new_tests(cases, changes) == [cases[0].test]


@pytest.mark.parametrize("suite", [*plans.CLUSTERS, *plans.INDEPENDENT])
def test_a_rotating_test_gets_one_stage_and_no_stage_runs_everything(suite):
    (stage,) = plans.rotation([test := f"{suite}/test_a.py::test_b"])
    assert test in stage.command


def test_a_test_that_failed_in_any_round_gets_a_command_that_a_shell_understands():
    test = "test_a.py::test_b[it's $5]"
    first = Finished("first", 1, [Result(test, "failed", 0), Result("other", "passed", 0)])
    (command,) = repeating_commands([first, Finished("second", 0, [Result(test, "passed", 0)])])
    assert shlex.split(command) == ["tools/test", "only", test]


def test_recorded_costs_leave_out_what_background_tests_waited(tmp_path, monkeypatch):
    monkeypatch.setattr(costs, "COSTS", tmp_path / "costs.json")
    tests = ("tests/chaos/a::one", "tests/chaos/a::two", "tests/simulation/b::one")
    costs.record_costs([Result(COLLECTION, "", 0), *(Result(test, "passed", 9, cpu_s=1.5) for test in tests)])
    assert costs.read_costs() == {"tests/chaos/a": 18, "tests/simulation/b": 2}


@pytest.mark.skipif(not HAS_GIT, reason="needs a git clone")
def test_changes_are_read_from_as_much_history_as_there_is(tmp_path, monkeypatch):
    def git(*words):
        settings = ("-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false")
        return subprocess.check_output(["git", *settings, *words], cwd=tmp_path, text=True).strip()

    def commit(**sources):
        for name, source in sources.items():
            (tmp_path / f"tests/{name}.py").write_text(source)
        git("add", "tests")
        git("commit", "-m", "test")

    git("init")
    (tmp_path / "tests").mkdir()
    commit(a="def test_kept(): ...\ndef test_moved(): ...\n")
    commit(a="def test_kept(fixture): ...\n", b="def test_moved(): ...\nasync def test_new(): ...\n")
    commit(c="")
    head = git("rev-parse", "HEAD")
    assert read_changes(tmp_path) == (head, ("tests/a.py", "tests/b.py", "tests/c.py"), {("tests/b.py", "test_new")})
    assert read_changes(tmp_path, "HEAD~") == Changes(head, ("tests/c.py",))
    git("clone", "--depth=1", tmp_path.as_uri(), "shallow")
    assert read_changes(tmp_path / "shallow") == Changes(head)
    with pytest.raises(SystemExit, match="has no commit HEAD~"):
        read_changes(tmp_path / "shallow", "HEAD~")
    assert read_changes(tmp_path / "tests") == Changes()
    monkeypatch.setenv("PATH", "")
    assert read_changes(tmp_path) == Changes()
