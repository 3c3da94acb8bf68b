"""The benchmark of every feature."""

import os
import re

import pytest

from bench.width import report
from bench.width.cases import CASES, PLAIN
from bench.width.clusters import CaseError, RunningCluster, Setup
from bench.width.measuring import ROLES, Costs, Holds
from bench.width.shapes import Shapes
from bench.width.trial import Case, Pace
from tests.support.sources import ROOT

BRIEF = Pace(seconds=0.01, connections=2, requests_max=2, warm_up=1)


@pytest.fixture
def _without_waits(monkeypatch):
    """Also restore the variable by which the benchmark installs its probe."""
    monkeypatch.setattr("bench.width.clusters.IDLE_SAMPLE_S", 0.05)
    monkeypatch.setattr("bench.width.clusters.POLL_S", 0.05)
    monkeypatch.setattr("bench.width.trial.REST_S", 0)
    monkeypatch.setattr("bench.width.cases.tables.IDLE_S", 0)
    monkeypatch.setattr("bench.width.cases.tables.CALMING_S", 0)
    monkeypatch.setenv("PYTHONPATH", os.environ.get("PYTHONPATH", ""))


def test_a_seed_decides_the_inputs_and_keeps_them_within_the_size_of_the_case():
    case = Case("large", print, size=1_000)
    sizes = {case.sizes(seed) for seed in range(20)}
    assert len(sizes) > 1
    assert all(800 <= small <= 1_000 and large == 10 * small for small, large in sizes)
    assert Shapes("one").record() == Shapes("one").record() != Shapes("other").record()
    assert len({case.name for case in CASES}) == len(CASES)


def test_ratios_are_medians_of_the_ratios_within_each_round():
    ours = {10: [0.001, 0.004, 0.002], 100: [0.005, 0.020, 0.008]}
    old = {10: [0.002, 0.008, 0.001], 100: [0.020, 0.080, 0.008]}
    costs = Costs((10, 100), {"ours": ours, "old": old}, plain=[0.0005, 0.002, 0.002])
    cells = report.costs_line(Case("case", print, 10), costs).split()
    assert cells == ["case", "request", "10/100", "2,000", "8,000", "5.0", "2.0", "10.0", "0.50", "0.25"]


@pytest.mark.parametrize(("seconds", "end"), [(0.019, "19"), (0.021, "21  too long: parse")])
def test_only_a_turn_of_over_20_ms_is_blamed_on_its_functions(seconds, end):
    holds = Holds(dict.fromkeys(ROLES, 0.0) | {ROLES[-1]: seconds}, "parse")
    assert report.holds_line(PLAIN["put"], holds).endswith(f" {end}")


@pytest.mark.extended
@pytest.mark.usefixtures("output_of", "_without_waits")
def test_a_load_whose_requests_are_refused_fails_with_the_answer(trizone, tmp_path):
    case = Case("missing", lambda trial: trial.send("DescribeTable", lambda _: {"TableName": "missing"}))
    with pytest.raises(CaseError, match="ResourceNotFoundException"):
        case.sample(RunningCluster(ROOT, trizone, [], tmp_path), 0, 1, BRIEF)


@pytest.mark.slow
@pytest.mark.usefixtures("_without_waits")
def test_a_case_is_compared_with_another_checkout_and_its_turns_are_timed(output_of):
    output = output_of(f"bench.width.__main__ --only limit-put-numbers --against {ROOT} --seconds 0.2")
    costs, *holds = re.findall(r"^limit-put-numbers +(.*)", output, re.MULTILINE)
    assert re.fullmatch(r"request +\d+/\d+( +[\d,.]+){7}", costs)
    assert [line.split()[0].isdigit() for line in holds] == [True, True], "a router parses 1 MB for over 2 ms"


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.usefixtures("_without_waits")
@pytest.mark.parametrize("setup", Setup)
def test_every_case_runs(setup, output_of):
    cases = [case._replace(size=min(case.size, 2)) for case in CASES if case.setup is setup]
    output = output_of("bench.width.__main__ --measure loops", CASES=cases)
    assert [line.split()[0] for line in output.splitlines()[3:]] == [case.name for case in cases]
