"""Prometheus with the options, variables and mounts of its Compose service, but on this machine and without targets."""

import json
import re
import shutil
import urllib.request
from pathlib import Path

import pytest
import yaml

from tests.integration.monitoring import running_prometheus
from tests.support.programs import needs
from tests.support.waiting import eventually
from tools.drill.deployment import REGIONS
from tools.drill.project import DEPLOY, DrillProject

pytestmark = [
    pytest.mark.extended,
    needs("prometheus"),
]
RUNBOOK = "https://docs.example.com/runbook?a=1&b=2"


def ordinary(_):
    service = yaml.safe_load((DEPLOY / "compose.yaml").read_text())["services"]["prometheus"]
    return service, [each.split(":")[:2] for each in service["volumes"] if each.startswith(".")]


def drill(folder):
    project, file = DrillProject("own", REGIONS), folder / "made.yml"
    file.write_text(yaml.safe_dump(project.prometheus_file()))
    service = project.compose_file(file)["services"]["prometheus"]
    return service, [(each["source"], each["target"]) for each in service["volumes"] if isinstance(each, dict)]


def arguments_under(root, service, mounts):
    """Copy the mounts into `root`, and make it the beginning of each absolute path."""
    for source, target in mounts:
        copy = shutil.copytree if (DEPLOY / source).is_dir() else shutil.copy
        copy(DEPLOY / source, f"{root}{target}")
    arguments = [each.replace("=/", f"={root}/") for each in service["command"]]
    file = Path(dict(each.split("=", 1) for each in arguments)["--config.file"])
    settings = yaml.safe_load(file.read_text())
    rule_files = [f"{root}{each}" if each.startswith("/") else each for each in settings["rule_files"]]
    file.write_text(json.dumps({"global": settings["global"], "rule_files": rule_files}))
    return arguments


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("project", [ordinary, drill])
def test_it_loads_the_rules_and_links_an_alert_to_the_users_runbook(project, tmp_path, monkeypatch):
    service, mounts = project(tmp_path)
    for name, value in service["environment"].items():
        monkeypatch.setenv(name, re.sub(r"\$\{RUNBOOK_URL:-.*}", RUNBOOK, value))

    def links():
        with urllib.request.urlopen(f"http://{address}/api/v1/alerts", timeout=10) as answer:
            return [each["annotations"]["runbook_url"] for each in json.load(answer)["data"]["alerts"]]

    with running_prometheus(*arguments_under(tmp_path, service, mounts)) as address:
        eventually(lambda: f"{RUNBOOK}#trizonenorouter" in links(), timeout=30)
