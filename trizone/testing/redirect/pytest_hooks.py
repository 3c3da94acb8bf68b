"""The hooks and fixtures that `pytest --trizone` adds. Without the option, pytest never loads them.

They give each test its tables on the test server, and report the requests. A seed is a file or folder with initial
tables and items, which the fixture `trizone_seed` names.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import pytest

from trizone.suite import SuiteServer
from trizone.testing.redirect.run import SuiteRun

if TYPE_CHECKING:
    from trizone.faults import Faults

OWN_CLUSTERS: Final = frozenset(("trizone", "trizone_cluster", "trizone_dax"))
"""The fixtures that give a test a cluster of its own. Such a test gets no seed or reset on the test server."""
SEED: Final = "trizone_seed"
PLUGIN: Final = pytest.StashKey["SuitePlugin"]()


class SuitePlugin:
    """The pytest plugin. `seed_of` finds a test's seed. With `resets`, each test's tables end with it."""

    def __init__(self, run: SuiteRun, seed_of: Callable[[pytest.FixtureRequest], Path | None], *, resets: bool) -> None:
        self._run = run
        self._seed_of = seed_of
        self._resets = resets
        self._requests = 0
        self._refused: list[str] = []

    @pytest.fixture(autouse=True)
    def _trizone_test(self, request: pytest.FixtureRequest) -> Iterator[None]:
        """Load the test's seed. Afterwards end its faults, delete any temporary tables, and restore the seed."""
        with ExitStack() as stack:
            if OWN_CLUSTERS.isdisjoint(request.fixturenames):
                stack.callback(self._run.tables.use_seed, self._run.tables.seed)
                seed = str(self._seed_of(request) or "")
                self._run.tables.use_seed(seed)
                if self._resets or seed or "trizone_client" in request.fixturenames:
                    stack.enter_context(self._run.tables.temporary_tables())
            else:
                stack.enter_context(self._run.beside_own_cluster())
            stack.callback(self._run.end_faults, request.node.nodeid)
            yield

    @pytest.fixture
    def trizone_client(self, request: pytest.FixtureRequest) -> Iterator[Any]:
        """A boto3 DynamoDB client of the run's server, or of `trizone_cluster` if the test has a cluster of its own."""
        source = request.getfixturevalue("trizone_cluster") if has_own_cluster(request) else SuiteServer(self._run)
        with closing(source.client()) as client:
            yield client

    def faults(self, request: pytest.FixtureRequest) -> Faults | None:
        """Return the server's faults, or None if the test has a cluster of its own."""
        return None if has_own_cluster(request) else SuiteServer(self._run).faults

    def seed_early(self, request: pytest.FixtureRequest, scopes: tuple[str, ...]) -> Iterator[None]:
        """Load the seed at the start of a session, module or class, so that the fixtures of that scope find its tables.

        pytest allows this only if `trizone_seed` has one of `scopes`, which are those that are at least as wide.
        """
        before = self._run.tables.seed
        if _definitions(request, SEED)[-1].scope in scopes:
            self._run.tables.use_seed(str(self._seed_of(request) or ""))
        yield
        self._run.tables.use_seed(before)

    def pytest_collection_finish(self) -> None:
        """Set the endpoint variables again, in case the suite's imports have changed them."""
        self._run.set_endpoint_variables()

    @pytest.hookimpl(optionalhook=True)
    def pytest_xdist_setupnodes(self) -> None:
        """Keep the endpoint variables from the workers of xdist, which have servers of their own."""
        self._run.restore_endpoint_variables()

    def pytest_runtest_logstart(self) -> None:
        """Forget the requests of the previous test."""
        self._run.take_latest()

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self) -> Generator[None, Any, None]:
        """Show a failed test's last requests."""
        outcome = yield
        report = outcome.get_result()
        if report.failed and (latest := self._run.take_latest()):
            report.sections.append(("Last requests to Trizone", latest))

    @pytest.hookimpl(trylast=True)
    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Count the requests. Fail a run for CI that has none. A worker of xdist only passes its results on."""
        self._requests += self._run.requests()
        self._refused += self._run.refused()
        needs_requests = self._run.for_ci and not session.config.option.collectonly
        if hasattr(session.config, "workeroutput"):
            session.config.workeroutput["trizone"] = self._requests, self._refused, self._run.warnings
            session.config.workeroutput["trizone_definitions"] = self._run.definitions
        elif needs_requests and not self._requests and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: object) -> None:
        """Add the results of a worker of xdist."""
        output = getattr(node, "workeroutput", {})
        requests, refused, warnings = output.get("trizone", (0, [], []))
        self._run.definitions |= output.get("trizone_definitions", {})
        self._requests += requests
        self._refused += refused
        self._run.warnings += warnings

    def pytest_terminal_summary(self, terminalreporter: Any, exitstatus: int, config: pytest.Config) -> None:
        """Print the count and the warnings, and after a failure the invalid requests."""
        self._run.has_failed = bool(terminalreporter.stats.keys() & {"failed", "error"})
        if config.option.collectonly or exitstatus == pytest.ExitCode.INTERRUPTED:  # as after an error in an import
            lines = self._run.invalid_lines(self._refused)
        else:
            lines = self._run.summary(self._requests, self._refused)
        for line in lines:
            terminalreporter.write_line(line, yellow=line.startswith("Warning"), red=line.startswith("Error"))


@pytest.fixture(scope="session", autouse=True)
def _trizone_session(request: pytest.FixtureRequest) -> Iterator[None]:
    yield from request.config.stash[PLUGIN].seed_early(request, ("session",))


@pytest.fixture(scope="module", autouse=True)
def _trizone_module(request: pytest.FixtureRequest) -> Iterator[None]:
    yield from request.config.stash[PLUGIN].seed_early(request, ("session", "package", "module"))


@pytest.fixture(scope="class", autouse=True)
def _trizone_class(request: pytest.FixtureRequest) -> Iterator[None]:
    if request.cls is None:
        yield
    else:
        yield from request.config.stash[PLUGIN].seed_early(request, ("session", "package", "module", "class"))


def has_own_cluster(request: pytest.FixtureRequest) -> bool:
    """Return whether the test names a cluster's fixture, or its project defines its own `trizone_cluster`."""
    is_redefined = _definitions(request, "trizone_cluster")[-1].func.__module__ != "trizone.pytest_plugin"
    return is_redefined or not OWN_CLUSTERS.isdisjoint(request.fixturenames)


def _definitions(request: pytest.FixtureRequest, name: str) -> Any:
    """Return a fixture's definitions for the current test, the closest last. pytest has no public way to ask."""
    test: Any = request._pyfuncitem
    return request._fixturemanager.getfixturedefs(name, test if pytest.version_tuple >= (8, 1) else test.nodeid)
