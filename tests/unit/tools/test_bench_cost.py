"""The cost benchmark's budgets, baseline, report and counter of bytecodes."""

import colorsys
import json

import pytest

from bench.cost import __main__ as command
from bench.cost.baseline import with_costs
from bench.cost.budgets import compare
from bench.cost.bytecodes import BytecodeCounter
from bench.cost.counts import COUNTS, Cost, CostError
from bench.cost.report import cost_table
from bench.cost.workloads import WORKLOADS, Requests


def put_costs(functions=(), **counts):
    return {"put": Cost(dict.fromkeys(COUNTS, 1_000) | counts, dict(functions))}


BASELINE = with_costs({}, put_costs(), "3.11")


@pytest.fixture
def check(tmp_path, monkeypatch, capsys):
    """A function that runs `--check` with given costs against `BASELINE`, and returns the exit code and the output."""
    monkeypatch.setattr(command, "BASELINE", tmp_path / "baseline.json")
    command.BASELINE.write_text(json.dumps(BASELINE))

    def run(costs, python="3.11"):
        monkeypatch.setattr(command, "PYTHON", python)
        monkeypatch.setattr(command, "measure", lambda _checkout: costs)
        return command.main(["--check"]), "".join(capsys.readouterr())

    return run


@pytest.mark.parametrize("count", COUNTS)
def test_each_count_may_rise_by_five_percent(check, count):
    assert check(put_costs(**{count: 1_050}))[0] == 0
    code, output = check(put_costs(**{count: 1_051}))
    assert code == 1
    assert f"OVER BUDGET: put.{count} is 1,051, which is 1 above 1,050." in output
    assert output.count("OVER BUDGET") == 1


def test_an_unrecorded_python_compares_all_but_bytecodes_and_says_so(check):
    code, output = check(put_costs(bytecodes=2_000), python="3.99")
    assert code == 0
    assert "NOT COMPARED: Python 3.99 has no recorded bytecodes for put." in output
    assert check(put_costs(messages=2_000), python="3.99")[0] == 1


def test_a_count_that_was_zero_may_not_rise():
    comparisons = compare(put_costs(syncs=0.01), with_costs({}, put_costs(syncs=0), "3.11"), "3.11")
    assert [each.count for each in comparisons if each.excess] == ["syncs"]


@pytest.mark.parametrize(
    ("costs", "message"), [(put_costs(syncs=0), "has any syncs"), ({"get": put_costs()["put"]}, "lacks get")]
)
def test_a_count_that_is_not_measured_or_not_recorded_does_not_pass(costs, message):
    with pytest.raises(CostError, match=message):
        list(compare(costs, BASELINE, "3.11"))


def test_recording_keeps_the_bytecodes_of_other_pythons():
    recorded = with_costs(BASELINE, put_costs(bytecodes=900), "3.12")["put"]
    assert recorded["bytecodes 3.11"] == 1_000
    assert recorded["bytecodes 3.12"] == 900


def test_the_committed_baseline_covers_every_workload():
    baseline = json.loads(command.BASELINE.read_text())
    for workload in WORKLOADS:
        assert baseline[workload].keys() >= {"bytecodes 3.14", *COUNTS[1:]}


def test_a_comparison_shows_ratios_and_the_functions_that_changed_most():
    old = put_costs({"same": 900, "gone": 70, "grown": 30})
    new = put_costs({"same": 900, "grown": 40, "added": 160}, bytecodes=1_100)
    _, _, ratios, *functions = cost_table(new, old, top=5)
    assert ratios.split()[3:5] == ["1.100", "1.000"]
    assert [line.split() for line in functions] == [["+160.0", "added"], ["-70.0", "gone"], ["+10.0", "grown"]]


def test_requests_depend_only_on_their_seed():
    for workload in WORKLOADS.values():
        waves = workload.make_waves(Requests("one"), 1)
        assert waves == workload.make_waves(Requests("one"), 1) != workload.make_waves(Requests("other"), 1)


def test_bytecodes_are_counted_for_each_call_also_below_an_ignored_module():
    def counted(calls):
        def convert():
            for _ in range(calls):
                colorsys.rgb_to_yiq(0, 0, 0)

        counter = BytecodeCounter(ignored_modules=(__name__,))
        with counter.counting():
            convert()
        convert()
        assert not any(name.startswith(__name__) for name in counter.by_function())
        return counter.by_function()["colorsys:rgb_to_yiq"]

    assert counted(100) == 100 * counted(1) > 1_000


def test_the_check_names_the_smallest_margins_first(check):
    _, output = check(put_costs(syncs=1_040, writes=1_049, messages=1_051, bytecodes=500))
    margins = [line for line in output.splitlines() if line.startswith("Margin: ")]
    assert margins[:2] == [
        "Margin: put.writes may rise by 1, or 0.1% of its budget.",
        "Margin: put.syncs may rise by 10, or 1.0% of its budget.",
    ]
    assert len(margins) == 5
    assert not [line for line in margins if "put.messages " in line or "put.bytecodes " in line]
