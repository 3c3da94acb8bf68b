"""The pytest side of the tiers: selects the tests that are due, keeps time limits, and reports failures at once."""

import json
import shlex
import sys
import time
from pathlib import Path
from random import Random

import pytest

from tests.tiers.plans import COMPUTING
from tests.tiers.rotation import TIERS, Case, first_cases, rotating_cases

COMPUTING_TIMEOUT_S = 1800
"""Background tests can wait long for a core. The simulation detects its deadlocks itself."""
SLOW_TIMEOUT_S = 400
"""For a slow test without a timeout of its own. It may share the cores with other clusters and browsers."""
SELECTIONS = {"rotating": rotating_cases, "first": first_cases}
_TIER = pytest.StashKey[str]()
_FIRST_TEST_AT = pytest.StashKey[float]()


def pytest_addoption(parser):
    parser.addoption("--record-seeds", action="store_true", help="save the seed that finds each simulated mutant")
    parser.addoption("--cases", choices=SELECTIONS, help="run only the rotation's cases, or each function's first")
    parser.addoption("--catalog", metavar="FILE", help="write each collected test and its tier as JSON")
    parser.addoption("--failures", metavar="FILE", help="print and append the command that repeats each failed test")
    parser.addoption("--deadline", metavar="EPOCH_SECONDS", type=float, help="skip the tests that would end later")
    parser.addoption("--stop-after", metavar="SECONDS", type=float, help="skip the tests that would start later")


def pytest_itemcollected(item):
    is_further_case = hasattr(item, "callspec") and any(item.callspec.indices.values())
    if item.get_closest_marker("extended_once"):
        item.add_marker("slow" if is_further_case else "extended")
    if is_further_case and item.get_closest_marker("extended") and item.get_closest_marker("rotating_repeats"):
        item.add_marker("rotating")
    item.stash[_TIER] = next(filter(item.get_closest_marker, reversed(TIERS)), "standard")
    if item.stash[_TIER] == "rotating":
        item.add_marker("slow")  # so that `-m` treats both alike


def pytest_collection_modifyitems(config, items):
    """Select from all cases of each function. `-k`, `-m` and pytest-split come afterwards."""
    cases = [Case(item.nodeid, item.stash[_TIER]) for item in items]
    if config.option.catalog:
        Path(config.option.catalog).write_text(json.dumps(cases))
    if config.option.cases:
        cases = SELECTIONS[config.option.cases](cases)
    due = {case.test for case in cases if case.tier != "soak" or "soak" in config.option.markexpr}
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid not in due])
    items[:] = [item for item in items if item.nodeid in due]
    if config.option.deadline:  # so that short runs do not always skip the same tests
        Random(config.option.deadline).shuffle(items)
    for item in items:
        if item.nodeid.startswith(COMPUTING):
            item.add_marker(pytest.mark.timeout(COMPUTING_TIMEOUT_S))
        elif item.get_closest_marker("slow") and not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(SLOW_TIMEOUT_S))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if limit_s := item.config.option.stop_after:
        now = time.monotonic()
        if now - item.config.stash.setdefault(_FIRST_TEST_AT, now) > limit_s:
            pytest.skip("beyond the time limit; --stop-after=0 lifts it")
    if deadline := item.config.option.deadline:
        minutes = max((marker.kwargs.get("minutes", 0) for marker in item.iter_markers("soak")), default=0)
        if time.time() + 60 * minutes > deadline:
            pytest.skip("beyond the time budget; give make soak more MINUTES")


def pytest_configure(config):
    if config.option.failures and not hasattr(config, "workerinput"):
        config.pluginmanager.register(FailureLog(config.option.failures))


class FailureLog:
    """Reports each failure as it happens, on stderr, because the output of a background stage waits until its end."""

    def __init__(self, path):
        self._path = path

    def pytest_runtest_logreport(self, report):
        if report.failed:
            command = f"tools/test only {shlex.quote(report.nodeid)}"
            print(f"\nFAILED: {command}", file=sys.stderr, flush=True)
            with open(self._path, "a") as file:
                print(command, file=file)
