"""The status misses the routers and replicators in the catalog's roster, and no others."""

import pytest

from tests.unit.operator_tools.maintenance.surveys import SurveyAnswers
from trizone.cluster.catalog.roster import NAMES_MAX, ROSTER, ROSTERS, count_connected, extended
from trizone.cluster.wire.common_pb2 import RouterRecord
from trizone.toolkit.client.findings import of_roster
from trizone.toolkit.client.status_model import status_of
from trizone.toolkit.local.data_directory import ProcessRecord


def answers_with(roster):
    answers = SurveyAnswers()
    answers.catalog.records.add(key=ROSTERS.key(ROSTER), body=ROSTERS.encode(roster), version=1)
    return answers


def test_a_finding_names_each_stopped_process_and_the_command_that_retires_it():
    answers = answers_with({"router/router": 3, "replicator/router": 1, "replicator/running": 1, "router/a b": 1})
    answers.members["m1"].replicators.add(name="running", pid=1)
    replicator, spaced, shared = of_roster(answers.status())
    assert replicator.text.startswith("The replicator router is stopped")
    assert shared.text.startswith("Of the 3 routers called router, 2 are stopped")
    assert spaced.remedy.endswith("trizone cluster retire 'a b'.")


def test_nothing_is_missed_without_a_leader_or_under_a_launcher():
    answers = answers_with({"router/gone": 1})
    assert answers.status().absent_processes
    launched = [ProcessRecord("router-1", "router", "us-east-1", None, 1, "", "")]
    assert status_of("", answers.survey(), launched).absent_processes == ()
    assert answers.without("m1").status().absent_processes == ()


def test_processes_with_one_name_are_counted_but_a_second_watch_is_not():
    first, second = (RouterRecord(name="router", advertised=f"{host}:8000", pid=1) for host in ("0a1b2c3d4e5f", "b"))
    assert count_connected([first, second, first], []) == {"router/router": 2}


@pytest.mark.parametrize(
    ("name", "host", "is_remembered"),
    [
        ("trizone-router-6d4b75cb6d-x2x9z", "10.0.0.7", False),
        ("router", "trizone-router-6d4b75cb6d-x2x9z", False),
        ("0a1b2c3d4e5f", "10.0.0.7", False),
        ("trizone-router-0", "trizone-router-0", True),
        ("a1.example.com-router-1", "a1.example.com", True),
        ("shop-router-north", "10.0.0.7", True),
    ],
)
def test_only_processes_that_can_come_back_are_remembered(name, host, is_remembered):
    assert bool(count_connected([RouterRecord(name=name, advertised=f"{host}:8000")], [])) == is_remembered


def test_the_roster_only_grows_and_is_bounded():
    assert extended({"router/a": 2, "router/b": 1}, {"router/a": 1, "router/" + "x" * 999: 1}) == {
        "router/a": 2,
        "router/b": 1,
    }
    full = {f"router/{number}": 1 for number in range(NAMES_MAX)}
    assert extended(full, {"router/new": 1, "router/0": 2}) == full | {"router/0": 2}
