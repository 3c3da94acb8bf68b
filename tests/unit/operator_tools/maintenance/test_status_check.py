"""The exit codes and lines of `trizone status --check`."""

import json
from copy import replace

import pytest

from tests.unit.operator_tools.maintenance.surveys import SurveyAnswers
from trizone.cli.report import show
from trizone.cli.status_check import check_status
from trizone.errors import UnreachableError
from trizone.toolkit.client.clock_status import ClockProblem
from trizone.toolkit.client.encryption_status import EncryptionStatus
from trizone.toolkit.client.status_model import ArchiveStatus, NodeProblem


@pytest.mark.parametrize(
    ("down", "code", "first_line"),
    [
        ("", 0, "healthy"),
        ("a2", 3, "degraded: Node a2 does not answer, and was not decommissioned. Start it again, or, if its zone has"),
        ("b1", 3, "degraded: Table orders is degraded in 1 partition"),
        ("m2", 3, "degraded: Auto-admin m2 does not answer"),
        ("m1", 3, "degraded: Auto-admin has no leader"),
        ("a1", 1, "unavailable: Table orders has no leader"),
        ("a1 b1 c1", 1, "unavailable: Table orders has no majority"),
    ],
)
def test_the_worst_cause_comes_first_and_gives_the_code(capsys, down, code, first_line):
    status = SurveyAnswers().without(*down.split()).status()
    assert check_status(lambda: [status], 0, as_json=False) == code
    assert capsys.readouterr().out.startswith(first_line)


@pytest.mark.parametrize(
    "warning",
    [
        {"slow_nodes": {"a1": "MARK"}},
        {"problems": (NodeProblem("a1", "full", (1,), "MARK", ""),)},
        {"node_warnings": ("MARK",)},
        {"clocks": (ClockProblem("MARK", "wrong", 90, deletions_wait=False),)},
        {"archive": ArchiveStatus("", 0, 0, 0, ("MARK",))},
        {"encryption": EncryptionStatus((), (), {}, "MARK")},
        {"unmatched_denies": ("MARK",)},
    ],
)
def test_a_warning_of_the_status_fails_the_check(capsys, warning):
    status = replace(SurveyAnswers().status(), **warning)
    show(status, as_json=False)
    assert check_status(lambda: [status], 0, as_json=False) == 3
    assert capsys.readouterr().out.count("MARK") == 2


def test_a_broken_link_keeps_its_remedy_beside_a_refusal(capsys):
    answers = SurveyAnswers()
    answers.reports["b1"].broken_links.add(source="b1", node=1)
    answers.reports["a2"].refusals.append("a2 refuses a call for its former id.")
    check_status(lambda: [answers.status()], 0, as_json=False)
    (line,) = (each for each in capsys.readouterr().out.splitlines() if "b1 does not reach a1" in each)
    assert "refuse each other" in line
    assert "Check the firewall" in line


def test_waiting_outlasts_an_unreachable_cluster(capsys, monkeypatch):
    monkeypatch.setattr("trizone.operator_tools.maintenance.waiting.INTERVAL_S", 0)
    errors = [UnreachableError("Nobody answers.")] * 3

    def read():
        if errors:
            raise errors.pop()
        return [SurveyAnswers().status()]

    assert check_status(read, 0, as_json=True) == 1
    assert json.loads(capsys.readouterr().out)["causes"] == [{"severity": "unavailable", "text": "Nobody answers."}]
    assert check_status(read, 60, as_json=True) == 0
