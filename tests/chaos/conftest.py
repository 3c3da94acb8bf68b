"""`--report DIR`, and a summary of what was measured at the end of the output."""

from pathlib import Path

import pytest

from tests.chaos.harness.report import Report

_LINES = pytest.StashKey[list[str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--report", metavar="DIR", default=None, help="where the chaos tests write what they measured")
    parser.addoption("--kills", metavar="N", default=200, type=int, help="how often the longest chaos test kills (200)")
    parser.addoption("--minutes", metavar="N", default=30, type=float, help="how long the joined test runs (30)")


@pytest.fixture
def report(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Report:
    """The report of this test."""
    wanted = request.config.getoption("--report", default=None)
    folder = Path(wanted) if wanted else tmp_path_factory.getbasetemp() / "report"
    return Report(folder, request.config.stash.setdefault(_LINES, []))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if lines := config.stash.get(_LINES, []):
        terminalreporter.section("chaos")
        for line in lines:
            terminalreporter.write_line(line)
