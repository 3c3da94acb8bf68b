"""What the status and the metrics say about clocks."""

import json

import pytest

from trizone.cli.report import show
from trizone.cluster.monitoring.clock_metrics import ClockMetrics
from trizone.cluster.timekeeping import reporting
from trizone.cluster.timekeeping.reporting import CallerClocks, process_name
from trizone.cluster.wire.node_pb2 import ClockState, Report
from trizone.toolkit.client.clock_status import ClockProblem, clock_problems
from trizone.toolkit.client.status_model import Status

AGREED = {"is_agreed": True, "held_time": 1e9}


def shown(capsys, state, *, as_json=False):
    show(Status("", (), (), clocks=clock_problems([Report(clocks=[state])])), as_json=as_json)
    return capsys.readouterr().out


def metrics(state):
    families = ClockMetrics("us-east-1", lambda: state).collect()
    return {each.name.removeprefix("trizone_clock_"): each.value for family in families for each in family.samples}


def test_a_wrong_clock_is_named_with_its_offset(capsys):
    state = ClockState(process="a-1", offset_s=-90, **AGREED)
    assert "The clock of a-1 is 90.0 s behind the region's time" in shown(capsys, state)
    assert json.loads(shown(capsys, state, as_json=True))["clocks"] == [
        {"process": "a-1", "state": "wrong", "offset_seconds": -90, "deletions_wait": False}
    ]
    assert metrics(state) == {"offset_seconds": -90, "deletions_waiting": 0}


def test_of_two_clocks_without_a_history_neither_is_blamed(capsys):
    state = ClockState(process="a-1", offset_s=7200, waiting_s=60)
    text = shown(capsys, state)
    assert "a-1 is 7,200.0 s ahead of another zone's. Either of them may be wrong." in text
    assert "Deletions by age wait on a-1:" in text
    assert metrics(state) == {"deletions_waiting": 1}


@pytest.mark.parametrize("fields", [{"offset_s": 1.9, **AGREED}, {"offset_s": 7200, "waiting_s": 1}])
def test_a_small_drift_and_a_start_raise_no_alarm(capsys, fields):
    assert "clocks" not in json.loads(shown(capsys, ClockState(process="a-1", **fields), as_json=True))


@pytest.mark.parametrize("order", [list, reversed])
def test_the_newest_state_of_a_process_counts(order):
    old = Report(clocks=[ClockState(process="a", offset_s=60, age_s=9, **AGREED), ClockState(process="b", age_s=9)])
    new = Report(clocks=[ClockState(process="a", **AGREED), ClockState(process="b", offset_s=60, **AGREED)])
    assert clock_problems(order([old, new])) == (ClockProblem("b", "wrong", 60, False),)


def test_a_node_forgets_silent_callers_and_the_oldest_of_too_many(monkeypatch):
    monkeypatch.setattr(reporting, "CALLERS_MAX", 2)
    callers = CallerClocks()
    for now, name in enumerate("abac"):
        callers.record(ClockState(process=name), now)
    assert [(each.process, each.age_s) for each in callers.recent(4)] == [("a", 2), ("c", 1)]
    assert [each.process for each in callers.recent(3 + reporting.EXPIRY_S)] == ["c"]


def test_a_process_that_listens_everywhere_is_named_by_its_host(monkeypatch):
    monkeypatch.setattr("socket.gethostname", lambda: "web-7")
    assert process_name("router", "0.0.0.0:8000") == "router at web-7:8000"
