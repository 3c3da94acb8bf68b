"""A tier runs all its stages, and its summary hides no failure."""

import subprocess
import sys
import time

import pytest

from tests.support.launching import is_alive
from tests.support.sources import ROOT, python_files
from tests.support.waiting import eventually
from tests.tiers import plans
from tests.tiers.plans import PYTEST, Stage
from tests.tiers.running import run_tier

SAMPLE = """
import pytest
def test_good(): pass
@pytest.mark.parametrize("name", ["a b"])
def test_bad(name): assert False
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


def test_failures_are_named_at_once_and_in_the_summary(sample, capfd):
    soak = (*sample, "-m", "soak", f"--deadline={time.time() + 3600}")
    stages = [Stage("usual", sample, background=True), Stage("crash", ("sh", "-c", "exit 3")), Stage("soak", soak)]
    assert not run_tier(stages, [])
    output, errors = capfd.readouterr()
    assert errors.strip() == "FAILED: tools/test only 'test_sample.py::test_bad[a b]'"
    assert "install a browser" in output
    assert "beyond the time budget" in output
    assert output.partition("== summary\n")[2].splitlines()[:-1] == [
        "Failed: tools/test only 'test_sample.py::test_bad[a b]'",
        "The stage 'usual' ended with exit status 1.",
        "The stage 'crash' ended with exit status 3.",
    ]


def test_a_stage_that_runs_alone_starts_after_the_background_has_ended(tmp_path):
    """The background stage writes more than a pipe holds, so it cannot end before the runner reads its output."""
    ended = tmp_path / "ended"
    background = Stage("background", ("sh", "-c", f"printf '%1100000s'; touch '{ended}'"), background=True)
    alone = Stage("alone", ("sh", "-c", f"test -e '{ended}'"), alone=True)
    assert run_tier([background, alone], [])


@pytest.mark.parametrize(("statuses", "passes"), [((0, 5), True), ((5, 5), False), ((1, 0), False), ((0, 2), False)])
def test_a_tier_passes_if_some_tests_ran_and_no_stage_failed(statuses, passes):
    assert run_tier([Stage(str(at), ("sh", "-c", f"exit {each}")) for at, each in enumerate(statuses)], []) == passes


def test_sigterm_ends_all_stages_and_fails_the_tier(tmp_path):
    program = """if True:
        from tests.tiers import __main__, plans
        waiting = ("bash", "-c", 'echo $$ >>"${@: -1}"; exec sleep 9999')
        plans.standard = lambda: [plans.Stage("one", waiting, True), plans.Stage("two", waiting, favoured=True)]
        raise SystemExit(__main__.main())"""
    (pids := tmp_path / "pids").touch()
    with subprocess.Popen([sys.executable, "-c", program, "standard", pids], cwd=ROOT, stdout=subprocess.PIPE) as tier:
        assert tier.stdout.readline() == b"== two\n"
        eventually(lambda: len(pids.read_text().split()) == 2, timeout=300)
        tier.terminate()
        assert b"FAILED in" in tier.stdout.read()
    assert (tier.returncode, [pid for pid in pids.read_text().split() if is_alive(int(pid))]) == (1, [])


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
def test_a_new_test_that_fails_once_fails_its_tier_and_a_round_keeps_its_limit(tmp_path, monkeypatch, capfd):
    monkeypatch.setattr(plans, "FEW_EXAMPLES", "-q")  # the sample has no Hypothesis
    (tmp_path / "tests/unit").mkdir(parents=True)
    (tmp_path / (file := "tests/unit/test_new.py")).write_text(
        "def test_old(): assert False\ndef test_once(): open('ran', 'x')\ndef test_late(): assert False"
    )
    stages = plans.repetitions([(file, "test_once"), (file, "test_late"), ("tests/simulation/test_a.py", "b")], "")
    assert not run_tier(stages, ["-p", "tests.tiers.plugin", "--rootdir=.", "--stop-after=1e-9"])
    assert capfd.readouterr().err.strip() == f"FAILED: tools/test only {file}::test_once"
