"""The pytest side of the tiers: selects soak tests, keeps their deadline, and writes results for the summary."""

import json
import time
from pathlib import Path
from random import Random

import pytest

from tests.tiers.plans import COMPUTING
from tests.tiers.summary import Result

COMPUTING_TIMEOUT_S = 1800
"""Background tests can wait long for a core. The simulation detects its deadlocks itself."""


def pytest_addoption(parser):
    parser.addoption("--record-seeds", action="store_true", help="save the seed that finds each simulated mutant")
    parser.addoption("--results", metavar="FILE", help="write each test's outcome and duration as JSON")
    parser.addoption("--deadline", metavar="EPOCH_SECONDS", type=float, help="skip the tests that would end later")


def pytest_collection_modifyitems(config, items):
    if "soak" not in config.option.markexpr:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("soak")])
        items[:] = [item for item in items if not item.get_closest_marker("soak")]
    if config.option.deadline:  # so that short runs do not always skip the same tests
        Random(config.option.deadline).shuffle(items)
    for item in items:
        if item.nodeid.startswith(COMPUTING):
            item.add_marker(pytest.mark.timeout(COMPUTING_TIMEOUT_S))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if deadline := item.config.option.deadline:
        minutes = max((marker.kwargs.get("minutes", 0) for marker in item.iter_markers("soak")), default=0)
        if time.time() + 60 * minutes > deadline:
            pytest.skip("beyond the time budget; give make soak more MINUTES")


def pytest_terminal_summary(terminalreporter, config):
    if config.option.results and not hasattr(config, "workerinput"):
        results = [
            Result(report.nodeid, outcome, getattr(report, "duration", 0), _skip_reason(report))
            for outcome, reports in terminalreporter.stats.items()
            for report in reports
            if isinstance(report, pytest.TestReport | pytest.CollectReport)
        ]
        Path(config.option.results).write_text(json.dumps(results))


def _skip_reason(report):
    return report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple | list) else ""
