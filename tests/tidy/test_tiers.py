"""A tier runs all its stages, and its summary hides no failure and no skipped test."""

import subprocess
import sys
import time

import pytest

from tests.support.launching import eventually, is_alive
from tests.support.sources import ROOT, python_files
from tests.tiers import plans
from tests.tiers.plans import PYTEST, Stage
from tests.tiers.running import run_stages
from tests.tiers.summary import Finished, Result, has_passed, summary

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


def test_the_summary_names_failures_crashes_and_skips_of_all_stages(sample):
    soak = (*sample, "-m", "soak", f"--deadline={time.time() + 3600}")
    stages = [Stage("usual", sample, background=True), Stage("crash", ("sh", "-c", "exit 3")), Stage("soak", soak)]
    assert list(summary(run_stages(stages, []), 7))[2:] == [
        "Skipped 1: install a browser",
        "  test_sample.py",
        "Skipped 1: beyond the time budget; give make soak more MINUTES",
        "  test_sample.py",
        "The stage 'usual' failed with exit status 1.",
        "  test_sample.py::test_bad",
        "The stage 'crash' failed with exit status 3.",
        "FAILED: 2 passed, 2 skipped, 1 failed in 7 s",
    ]


@pytest.mark.parametrize(("statuses", "passes"), [((0, 5), True), ((5, 5), False), ((1, 0), False), ((0, -9), False)])
def test_a_tier_passes_if_some_tests_ran_and_no_stage_failed(statuses, passes):
    assert has_passed([Finished("stage", status, []) for status in statuses]) == passes


def test_a_tier_fails_if_every_test_was_skipped():
    assert not has_passed([Finished("stage", 0, [Result("test", "skipped", 0), Result("test", "", 0)])])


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


def test_every_test_file_belongs_to_a_stage_of_its_tier():
    def folders(stages):
        return tuple(f"{word}/" for stage in stages for word in stage.command)

    files = [path for path in python_files("tests") if "/test_" in path]
    assert not [path for path in files if not path.startswith((*folders(plans.full()), "tests/compose/"))]
    soaking = [path for path in files if "soak" in (ROOT / path).read_text()]
    assert not [path for path in soaking if not path.startswith(folders(plans.soak(0, 1)))]
