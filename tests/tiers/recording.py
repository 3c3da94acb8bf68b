"""The pytest plugins that measure each test's CPU time and record its result."""

import resource
from collections import defaultdict
from pathlib import Path

import pytest

from tests.tiers.results import COLLECTION, Result, append_result


def _used_cpu_s() -> float:
    """Return the CPU time of this process, and of the descendants that have ended and were waited for."""
    usages = map(resource.getrusage, (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    return sum(usage.ru_utime + usage.ru_stime for usage in usages)


class CpuMeter:
    """Adds `cpu_s` to each report, in the process that runs the tests."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._charged_s = 0.0

    def _charge(self) -> float:
        """Return the CPU time since the last call."""
        before = self._charged_s
        self._charged_s = _used_cpu_s()
        return self._charged_s - before

    def pytest_collection_finish(self) -> None:
        append_result(self._path, Result(COLLECTION, "", 0, cpu_s=self._charge()))

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(self):
        report = yield
        report.cpu_s = self._charge()
        return report


class Recorder:
    """Writes a test's result once it has ended, in the process that receives all reports."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._phases: dict[str, list[pytest.TestReport]] = defaultdict(list)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if not report.passed:
            append_result(self._path, Result(report.nodeid, report.outcome, 0, _skip_reason(report)))

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._phases[report.nodeid].append(report)
        if report.when in ("setup", "call"):  # the last report is the tear-down's, or that of a crashed worker
            return
        phases = self._phases.pop(report.nodeid)
        worst = max(phases, key=lambda phase: (phase.failed, phase.skipped))
        outcome = "xfailed" if worst.skipped and hasattr(worst, "wasxfail") else worst.outcome
        seconds = sum(phase.duration for phase in phases)
        cpu_s = sum(getattr(phase, "cpu_s", 0) for phase in phases)
        append_result(self._path, Result(report.nodeid, outcome, seconds, _skip_reason(worst), cpu_s))


def _skip_reason(report: pytest.TestReport | pytest.CollectReport) -> str:
    return report.longrepr[2].removeprefix("Skipped: ") if isinstance(report.longrepr, tuple | list) else ""
