"""`trizone run --check` on a command without any hook: its caches, placeholders, random names and reports."""

import json
import shlex
import sys

import pytest

from tests.support.checked.running import check
from tests.support.suites.running import run_python

PROGRAM = ("--", sys.executable, "-S", "bare_program.py")
rotating = pytest.mark.rotating


def checked(folder, *words, options=()):
    """Check bare_program.py."""
    (folder / "runs.log").unlink(missing_ok=True)
    return check(folder, *options, *PROGRAM, *words, command=("trizone", "run", "--check"))


def found(result, member="test"):
    return [each[member] for each in result.report["findings"] if each["confirmed"]]


def runs_in(folder):
    return len((folder / "runs.log").read_text().splitlines())


def test_a_site_behind_a_placeholder_is_found_with_its_test(tmp_path):
    result = checked(tmp_path, "parcels", "delivered")
    assert (found(result), result.code) == (["Parcels.delivered"], 1), result.output
    assert "    attribute_not_exists (delivered)\n" in result.output
    assert "failed: Parcels.delivered: only 0" in result.output
    # The first run, two trials at each correct site, one at the faulty one, and the run that confirms it.
    assert runs_in(tmp_path) == 1 + 2 * 2 + 1 + 1


def test_a_random_name_is_learned_from_the_rerun_that_has_missed_it(tmp_path):
    result = checked(tmp_path, "visits")
    assert (found(result, "table"), result.code) == (["visits-*"], 1), result.output
    assert runs_in(tmp_path) == 4


def test_reruns_without_the_requests_are_named_last_and_can_fail_the_check(tmp_path):
    (tmp_path / "MODULE.bazel").touch()
    result = checked(tmp_path, "only_once", options=["--fail-on-unrepeated"])
    last = result.output.splitlines()[-1]
    assert last.startswith("Error: the reruns did not repeat the first run's requests"), result.output
    assert ("--nocache_test_results" in last, result.code) == (True, 1)


def test_a_cache_like_gos_replays_no_rerun(tmp_path):
    result = checked(tmp_path, "cached_as_go_does")
    assert (found(result), result.code) == (["Parcels.paid"], 1), result.output


@rotating
def test_reruns_without_the_requests_leave_the_exit_code(tmp_path):
    result = checked(tmp_path, "only_once")
    assert (result.output.splitlines()[-1].startswith("Warning: the reruns did not"), result.code) == (True, 0)


@rotating
def test_a_baseline_accepts_only_its_own_spelling(tmp_path):
    (tmp_path / "known.json").write_text(json.dumps(checked(tmp_path, "parcels", "packed").report))
    result = checked(tmp_path, "parcels", "packed", "delivered", options=["--baseline=known.json"])
    assert (found(result), result.code) == (["Parcels.delivered"], 1), result.output


@rotating
def test_a_finding_in_a_random_table_can_be_repeated(tmp_path):
    (repeat,) = found(checked(tmp_path, "visits"), "repeat")
    assert "1 confirmed" in run_python(tmp_path, *shlex.split(repeat)).stdout
