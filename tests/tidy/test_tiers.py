"""A tier runs all its stages, keeps its budget and resumes, and its summary hides no failure and no skipped test."""

import json
import subprocess
import sys
import time

import pytest

from tests.support.launching import is_alive
from tests.support.sources import ROOT, python_files
from tests.support.waiting import eventually
from tests.tiers import plans
from tests.tiers.budgets import Budget, excesses
from tests.tiers.plans import PYTEST, Stage
from tests.tiers.results import COLLECTION, Finished, Result, append_result, read_results
from tests.tiers.resuming import fingerprint, finished_tests, with_earlier_failure
from tests.tiers.running import run_stages
from tests.tiers.summary import has_passed, summary, verdict

SAMPLE = """
import pytest
def test_good(): pass
def test_bad(): assert False
def test_browser(): pytest.skip("install a browser")
@pytest.mark.soak
def test_brief(): pass
@pytest.mark.soak(minutes=600)
def test_long(): assert False
"""


@pytest.fixture
def sample(tmp_path, monkeypatch):
    (tmp_path / "test_sample.py").write_text(SAMPLE)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    return (*PYTEST, "-p", "tests.tiers.plugin")


def test_the_summary_names_failures_crashes_and_skips_of_all_stages(sample, tmp_path):
    soak = (*sample, "-m", "soak", f"--deadline={time.time() + 3600}")
    stages = [Stage("usual", sample, background=True), Stage("crash", ("sh", "-c", "exit 3")), Stage("soak", soak)]
    finished = run_stages(stages, [], tmp_path)
    assert [*summary(finished), verdict(finished, 7, passed=has_passed(finished))][2:] == [
        "Skipped 1: install a browser",
        "  test_sample.py",
        "Skipped 1: beyond the time budget; give make soak more MINUTES",
        "  test_sample.py",
        "The stage 'usual' failed with exit status 1.",
        "  test_sample.py::test_bad",
        "The stage 'crash' failed with exit status 3.",
        "FAILED: 2 passed, 2 skipped, 1 failed in 7 s",
    ]


def test_a_stage_that_runs_alone_starts_after_the_background_has_ended(tmp_path):
    """The background stage writes more than a pipe holds, so it cannot end before the runner reads its output."""
    ended = tmp_path / "ended"
    background = Stage("background", ("sh", "-c", f"printf '%1100000s'; touch '{ended}'"), background=True)
    alone = Stage("alone", ("sh", "-c", f"test -e '{ended}'"), alone=True)
    assert [each.status for each in run_stages([background, alone], [], tmp_path)] == [0, 0]


@pytest.mark.parametrize(("statuses", "passes"), [((0, 5), True), ((5, 5), False), ((1, 0), False), ((0, -9), False)])
def test_a_tier_passes_if_some_tests_ran_and_no_stage_failed(statuses, passes):
    assert has_passed([Finished("stage", status, []) for status in statuses]) == passes


def test_a_tier_fails_if_every_test_was_skipped_unless_it_allows_that():
    skipped = Finished("stage", 0, [Result("test", "skipped", 0), Result(COLLECTION, "", 0)])
    assert not has_passed([skipped])
    assert has_passed([skipped], may_skip_all=True)
    assert not has_passed([skipped._replace(status=1)], may_skip_all=True)


def test_sigterm_ends_all_stages_and_fails_the_tier(tmp_path):
    program = """if True:
        from tests.tiers import __main__, plans
        waiting = ("sh", "-c", 'echo $$ >>"$1"; exec sleep 9999')
        plans.standard = lambda: [plans.Stage("one", waiting, True), plans.Stage("two", waiting, favoured=True)]
        raise SystemExit(__main__.main())"""
    (pids := tmp_path / "pids").touch()
    with subprocess.Popen([sys.executable, "-c", program, "standard", pids], cwd=ROOT, stdout=subprocess.PIPE) as tier:
        assert tier.stdout.readline() == b"== two\n"
        eventually(lambda: len(pids.read_text().split()) == 2, timeout=300)
        tier.terminate()
        assert b"FAILED: no test ran" in tier.stdout.read()
    assert (tier.returncode, [pid for pid in pids.read_text().split() if is_alive(int(pid))]) == (1, [])


def run_tier(*arguments):
    """Run a tier whose one stage has the tests of the current folder, each of which may take 0.01 s."""
    program = """if True:
        import pathlib
        from tests.tiers import __main__, budgets, plans
        plans.standard = plans.full = lambda: [plans.Stage("only", (*plans.PYTEST, "-p", "tests.tiers.plugin"))]
        budgets.BUDGETS["standard"] = budgets.Budget(1000, 0.01, {})
        __main__.INTERRUPTED_RUNS = pathlib.Path("runs").absolute()
        __main__.repository_files = tuple
        __main__._provide_seaweed = tuple
        __main__.select_new = lambda _: ["test_sample.py"]
        plans.FEW_EXAMPLES = "-q"  # the sample has no Hypothesis
        raise SystemExit(__main__.main())"""
    done = subprocess.run([sys.executable, "-c", program, *arguments], stdout=subprocess.PIPE, text=True)
    return done.returncode, done.stdout


@pytest.mark.extended
@pytest.mark.usefixtures("sample")
def test_the_cpu_of_a_child_process_fails_a_tier_only_if_the_budget_is_enforced(tmp_path):
    child = [sys.executable, "-c", "sum(range(10**7))"]
    (tmp_path / "test_sample.py").write_text(f"import subprocess\ndef test_dear(): subprocess.run({child})")
    assert run_tier("standard")[0] == 0
    status, output = run_tier("standard", "--enforce-cpu")
    assert status == 1
    assert "test_sample.py::test_dear took" in output
    assert "FAILED: 1 passed" in output


@pytest.mark.parametrize(
    ("costs", "slowness", "culprits"),
    [
        ([("a", 3)], 1, ["a"]),
        ([("a", 3)], 2, []),
        ([("a", 1.5)], 0.5, ["a"]),
        ([("kill[1]", 5), ("kill[2]", 1)], 1, []),
        ([("kill[1]", 7)], 1, ["kill[1]"]),
        ([(name, 2) for name in "abcdef"], 1, ["The tier"]),
        ([(COLLECTION, 9)] * 8, 1, []),
        ([(COLLECTION, 9), ("a", 2)], 1, ["The tier"]),
    ],
)
def test_a_budget_bounds_each_test_and_their_sum_in_calibrated_seconds(costs, slowness, culprits):
    stage = Finished("stage", 0, [Result(test, "passed", 99, cpu_s=cpu_s) for test, cpu_s in costs])
    found = excesses(Budget(10, 2, {"kill": 6}), [stage], slowness)
    assert [sentence.partition(" took")[0] for sentence in found] == culprits


@pytest.mark.extended
@pytest.mark.usefixtures("sample")
def test_the_full_tier_resumes_after_a_kill_and_begins_again_after_its_end(tmp_path):
    (tmp_path / "test_first.py").write_text("def test_once(): print('ran', file=open('log', 'a'), flush=True)")
    (tmp_path / "test_sample.py").write_text("import os\ndef test_kill(): os.path.exists('go') or os.kill(0, 9)")
    assert run_tier("full")[0] == 1
    (tmp_path / "go").touch()
    for runs in (1, 2):
        assert "PASSED: 2 passed" in run_tier("full")[1]
        assert (tmp_path / "log").read_text().count("ran") == runs


def test_tests_that_may_share_a_cluster_are_finished_only_with_their_file():
    outcomes = {"whole::a": "passed", "whole::b": "skipped", "bad::a": "passed", "bad::b": "failed"}
    outcomes |= {"half::a": "passed", "tests/unit/half::a": "passed"}
    earlier = [Result(test, outcome, 0) for test, outcome in outcomes.items()]
    assert finished_tests([*outcomes, "half::b", "tests/unit/half::b"], earlier) == {"whole::a", "tests/unit/half::a"}


def test_a_resumed_tier_names_what_failed_before():
    stage = Finished("stage", 0, [Result("flaky", "failed", 0), Result("flaky", "passed", 0)])
    assert list(summary([stage]))[-2:] == ["Failed before an interruption, but not afterwards:", "  flaky"]


@pytest.mark.parametrize(("first_status", "passes"), [(1, False), (2, True), (-9, True)])
def test_a_resumed_stage_stays_failed_unless_it_was_itself_interrupted(tmp_path, first_status, passes):
    with_earlier_failure(Finished("stage", first_status, []), tmp_path)
    assert has_passed([with_earlier_failure(Finished("stage", 0, []), tmp_path)]) == passes


def test_a_torn_result_hides_no_later_one(tmp_path):
    (tmp_path / "results").write_text('["torn", "pas')
    append_result(tmp_path / "results", Result("later", "failed", 1))
    assert [result.test for result in read_results(tmp_path / "results")] == ["later"]


def test_other_files_arguments_or_seeds_resume_nothing(tmp_path, monkeypatch):
    source = tmp_path / "source.py"
    source.write_text("a")
    names = [fingerprint([source], []), fingerprint([source], ["-x"])]
    assert fingerprint([source], []) == names[0]
    source.write_text("b")
    names.append(fingerprint([source], []))
    monkeypatch.setenv("TRIZONE_FRESH_SEED", "another")
    assert len({*names, fingerprint([source], [])}) == 4


def test_every_test_file_belongs_to_a_stage_of_its_tier():
    def folders(stages):
        return tuple(f"{word}/" for stage in stages for word in stage.command)

    files = [path for path in python_files("tests") if "/test_" in path]
    assert not [
        path for path in files if not path.startswith((*folders(plans.full()), "tests/compose/", "tests/kubernetes/"))
    ]
    soaking = [path for path in files if "soak" in (ROOT / path).read_text()]
    assert not [path for path in soaking if not path.startswith(folders(plans.soak(0, 1)))]


@pytest.mark.extended
@pytest.mark.usefixtures("sample")
def test_a_new_test_that_fails_once_fails_its_tier_and_a_round_keeps_its_limit(tmp_path):
    (tmp_path / "test_sample.py").write_text("def test_once(): open('ran', 'x')\ndef test_late(): assert False")
    assert run_tier("new", "--list") == (0, "test_sample.py\n")
    status, output = run_tier("new", "-p", "tests.tiers.plugin", "--stop-after=1e-9")
    assert status == 1
    assert "\n  tools/test only test_sample.py::test_once\nFAILED: 2 skipped, 1 passed, 1 failed" in output


@pytest.mark.extended
def test_only_the_first_case_of_a_function_that_is_extended_once_is_not_slow(sample, tmp_path):
    marks = ("extended_once", "parametrize('a', 'xy')", "parametrize('b', 'xy')")
    source = ["import pytest", *(f"@pytest.mark.{mark}" for mark in marks), "def test_it(a, b): pass"]
    (tmp_path / "test_sample.py").write_text("\n".join(source))
    subprocess.run([*sample, "--collect-only", "--catalog=catalog.json"], check=True)
    assert [tier for _, tier in json.loads((tmp_path / "catalog.json").read_text())] == ["extended", *["slow"] * 3]
