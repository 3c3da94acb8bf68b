"""Alerts fire when they should and are silent when they should be, and each says where to read on."""

import json
import os
import re
import subprocess
from operator import itemgetter
from pathlib import Path

import pytest
import yaml

from tests.support.programs import needs

ROOT = Path(__file__).parents[2]
RULES = ROOT / "deploy" / "prometheus" / "trizone.rules.yml"
TESTS = RULES.parent / "tests" / "trizone.yml"
ALERTS = re.findall(r"- alert: (\w+)", RULES.read_text())

RECORDED, *GROUPS = yaml.load(RULES.read_text(), yaml.CSafeLoader)["groups"]
CASES = yaml.load(TESTS.read_text(), yaml.CSafeLoader)


def run(tests: Path) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "GOGC": "400"}  # less garbage collection
    return subprocess.run(
        ["promtool", "test", "rules", tests.name], cwd=tests.parent, capture_output=True, text=True, env=environment
    )


def run_only(alerts, folder):
    """Test some alerting rules without the others, which promtool would evaluate at every step of every test."""
    names = [each["alert"] for each in alerts]
    cases = CASES | {"rule_files": ["rules.json"], "group_eval_order": ["all"]}
    cases["tests"] = [each for each in cases["tests"] if each["name"].split()[0] in names]
    assert len(cases["tests"]) == 2 * len(names)
    (folder / "rules.json").write_text(json.dumps({"groups": [{"name": "all", "rules": RECORDED["rules"] + alerts}]}))
    (folder / "tests.json").write_text(json.dumps(cases))
    return run(folder / "tests.json")


@pytest.mark.extended
@needs("promtool")
@pytest.mark.parametrize("group", GROUPS, ids=itemgetter("name"))
def test_each_alert_fires_and_stays_silent(group, tmp_path):
    done = run_only(group["rules"], tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@needs("promtool")
@pytest.mark.slow
@pytest.mark.parametrize("name", ["trizone.yml", "incidents.yml"])
def test_the_files_of_rule_tests_pass_as_they_are(name: str) -> None:
    done = run(TESTS.with_name(name))
    assert done.returncode == 0, done.stdout + done.stderr


@needs("promtool")
@pytest.mark.parametrize("name", ["prometheus.yml", "servers.yml"])
def test_prometheus_accepts_the_configuration(name: str) -> None:
    done = subprocess.run(["promtool", "check", "config", RULES.with_name(name)], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@needs("promtool")
@pytest.mark.extended_once
@pytest.mark.parametrize("rule", [rule for group in GROUPS for rule in group["rules"]], ids=itemgetter("alert"))
def test_an_alert_that_never_or_always_fires_is_found(rule, tmp_path):
    for expression in ("vector(1) > 2", "vector(1)"):
        assert f"alertname: {rule['alert']}" in run_only([rule | {"expr": expression}], tmp_path).stderr, expression


def test_every_alert_has_both_tests_and_a_section_of_the_manual() -> None:
    tested = re.findall(r"- name: (\w+) (fires|stays silent)", TESTS.read_text())
    assert tested == [(alert, outcome) for alert in ALERTS for outcome in ("fires", "stays silent")]
    guide = (ROOT / "docs/using/alerts.md").read_text()
    sections = re.findall(r"^## (\w+)$", guide, re.MULTILINE)
    assert sections == ALERTS
    for alert in ALERTS:
        assert f"runbook_url: https://docs.example.com/runbook#{alert.lower()}\n" in TESTS.read_text()
