"""The report, and the records from which it is made."""

import json
from random import Random

import pytest

from trizone.scenario.checkers.history import FOREVER, ItemOperation
from trizone.scenario.checkers.linearizability import check_item, without_open_puts
from trizone.scenario.checks import CheckEvidence, ScenarioCheck
from trizone.scenario.chronicle import Chronicle
from trizone.scenario.report import RunReport, html_report, publish
from trizone.scenario.traffic import TrafficInterval, TrafficSeries


def test_names_stay_text(capsys):
    name, chronicle = "</title><img src=x>\x1b", Chronicle()
    with chronicle.fault(name) as span:
        span.problem = name
        chronicle.mark("leader", name)
        chronicle.traffic.count_request(5, name, is_retry=False)  # after the end
    page = html_report(
        RunReport(name, name, name, 1, [ScenarioCheck(name, False, name, name, (name, name))], chronicle)
    )
    assert ("<img" in page, "&lt;img" in page, "\x1b" in capsys.readouterr().err) == (False, True, False)


@pytest.mark.parametrize(
    ("checked", "doubt", "result"), [(1, "", "passed"), (0, "", "undecided"), (1, "no", "undecided")]
)
def test_an_undecided_check_is_no_pass(tmp_path, checked, doubt, result):
    evidence = CheckEvidence("name", "expected", "read")
    evidence.count(checked)
    evidence.doubt(doubt)
    code = publish(RunReport("", "", "", 1, [evidence.check()], Chronicle()), tmp_path / "html", tmp_path / "json")
    assert (code, json.loads((tmp_path / "json").read_text())["result"]) == (int(result != "passed"), result)


def test_an_hour_of_traffic_takes_few_intervals_and_keeps_its_figures():
    traffic = TrafficSeries()
    for second in range(3600):
        traffic.count_request(second, "Error" if second == 100 else "", is_retry=False)
        traffic.count_call(second, 2 if second == 100 else 0.01)
    total = sum(traffic.intervals, TrafficInterval())
    assert len(traffic.intervals) <= 160
    assert traffic.intervals[int(100 / traffic.step_s)].errors == 1
    assert (total.requests, total.latency_ms(0.5), total.latency_ms(1)) == (3600, pytest.approx(10, rel=0.05), 2000)


def put(value, began, ended=FOREVER):
    return ItemOperation("", "", "put", began, value, returned=ended, done=ended < FOREVER or None)


def get(value, began, ended):
    return ItemOperation("", "", "get", began, returned=ended, found=value, done=True)


def test_closing_the_open_puts_changes_no_verdict():
    verdicts = set()
    for seed in range(1000):
        random = Random(seed)
        spans = [sorted((random.random(), random.random())) for _ in range(8)]
        history = [put(value, *spans[value][: random.randint(1, 2)]) for value in range(4)]
        history += [get(random.choice([None, 0, 1, 2, 3]), *span) for span in spans[4:]]
        verdicts.add(verdict := check_item(history) is None)
        assert (check_item(list(without_open_puts(history))) is None) == verdict, seed
    assert verdicts == {True, False}


def test_a_stale_read_after_hundreds_of_lost_replies_is_found_in_few_steps():
    history = [put(at, at) for at in range(300)] + [get(at, at + 0.1, at + 0.2) for at in range(0, 300, 2)]
    assert check_item(list(without_open_puts([*history, get(1, 400, 401)])), steps_max=5_000) is None
    assert check_item(list(without_open_puts([*history, get(2, 400, 401)])), steps_max=5_000)
