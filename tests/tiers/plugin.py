"""The pytest side of the tiers: selects the tests that are due, keeps time limits, and records results."""

import time
from pathlib import Path
from random import Random

import pytest

from tests.tiers.catalog import IS_ROTATING, write_catalog
from tests.tiers.plans import COMPUTING
from tests.tiers.recording import CpuMeter, Recorder
from tests.tiers.results import read_results
from tests.tiers.resuming import finished_tests

COMPUTING_TIMEOUT_S = 1800
"""Background tests can wait long for a core. The simulation detects its deadlocks itself."""
SLOW_TIMEOUT_S = 400
"""For a slow test without a timeout of its own. It may share the cores with other clusters and browsers."""
_FIRST_TEST_AT = pytest.StashKey[float]()


def pytest_addoption(parser):
    parser.addoption("--record-seeds", action="store_true", help="save the seed that finds each simulated mutant")
    parser.addoption("--results", metavar="FILE", help="append each test's outcome, duration and CPU time as JSON")
    parser.addoption("--catalog", metavar="FILE", help="write each collected test and its tier as JSON")
    parser.addoption("--resume", metavar="COUNT", type=int, help="leave out what the first COUNT results have finished")
    parser.addoption("--deadline", metavar="EPOCH_SECONDS", type=float, help="skip the tests that would end later")
    parser.addoption("--stop-after", metavar="SECONDS", type=float, help="skip the tests that would start later")


def pytest_configure(config):
    if config.option.results:
        path = Path(config.option.results).absolute()
        config.pluginmanager.register(CpuMeter(path))
        if not hasattr(config, "workerinput"):
            config.pluginmanager.register(Recorder(path))


def pytest_itemcollected(item):
    is_further_case = hasattr(item, "callspec") and any(item.callspec.indices.values())
    if item.get_closest_marker("extended_once"):
        item.add_marker("slow" if is_further_case else "extended")
    marks = {each.name for each in item.iter_markers()}
    is_repetition = is_further_case and marks >= {"extended", "rotating_repeats"}
    if (is_repetition or "rotating" in marks) and marks.isdisjoint(("slow", "soak")):
        item.add_marker("slow")
        item.stash[IS_ROTATING] = True


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if config.option.catalog:
        write_catalog(Path(config.option.catalog), items)
    if "soak" not in config.option.markexpr:
        _deselect(config, items, {item.nodeid for item in items if item.get_closest_marker("soak")})
    if config.option.resume:  # a worker that replaces a crashed one finds more results, but must select the same tests
        earlier = read_results(Path(config.option.results))[: config.option.resume]
        _deselect(config, items, finished_tests([item.nodeid for item in items], earlier))
    if config.option.deadline:  # so that short runs do not always skip the same tests
        Random(config.option.deadline).shuffle(items)
    for item in items:
        if item.nodeid.startswith(COMPUTING):
            item.add_marker(pytest.mark.timeout(COMPUTING_TIMEOUT_S))
        elif item.get_closest_marker("slow") and not item.get_closest_marker("timeout"):
            item.add_marker(pytest.mark.timeout(SLOW_TIMEOUT_S))


def _deselect(config, items, tests):
    config.hook.pytest_deselected(items=[item for item in items if item.nodeid in tests])
    items[:] = [item for item in items if item.nodeid not in tests]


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
