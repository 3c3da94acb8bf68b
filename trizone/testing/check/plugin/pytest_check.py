"""The hooks that `pytest --trizone-check` adds: they record each test, and then rerun some.

The first run shows the sites, the lines at which the application calls DynamoDB. A trial then reruns one test with a
fault at one site. `CheckSession` chooses and judges the trials. See docs/using/check.md.

The test server, a child process that `SuiteRun.process` controls, records the requests and injects the faults. In this
process, `Origins` labels each request with its site. While it is paused, requests count as the test's and get no fault.
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Generator, Sequence
from contextlib import ExitStack, nullcontext, suppress
from dataclasses import asdict
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import pytest
from _pytest.runner import runtestprotocol

from trizone.testing.check.model import RecordedRun, Trial, exchange_from
from trizone.testing.check.plugin.call_sites import CallSites
from trizone.testing.check.plugin.file_guard import FileGuard
from trizone.testing.check.plugin.origins import Origins
from trizone.testing.check.plugin.other_plugins import hiding_one_rerun, hiding_reruns, result_folders
from trizone.testing.check.plugin.results import failure_cause
from trizone.testing.check.plugin.watchdog import Watchdog, interrupting_on_termination
from trizone.testing.check.report import selector
from trizone.testing.check.search import Plan, Runner
from trizone.testing.check.session import CheckOptions, CheckSession
from trizone.testing.check.write_journal import WriteJournal, project_folders
from trizone.testing.redirect.run import SuiteRun
from trizone.toolkit.terminal.text import counted

TRIALS: Final = 3
"""How many trials each kind of fault gets at one site."""
REPEATS: Final = 3
"""How often in a row a trial leaves a batch partly unprocessed."""
OUTPUT_MAX: Final = 20_000
DOTS_PER_LINE: Final = 60
SLIPS: Final = (KeyError, IndexError, TypeError, AttributeError, StopIteration, UnboundLocalError, ZeroDivisionError)
"""The exceptions that code seldom raises on purpose."""
NO_SITES: Final = (
    "Warning: the application made no request that could be checked. Requests of tests, of their fixtures, "
    "and of code in folders named test or tests are never disturbed."
)
ENDED_EARLY: Final = "Nothing was checked, because the first run of the tests has ended early."
_PYTEST_SECTION: Final = re.compile(rb"^\[(?:tool[.:])?pytest\b", re.MULTILINE)


def register_check(
    config: pytest.Config,
    run: SuiteRun,
    *,
    report: str = "",
    baseline: str = "",
    only: Sequence[str] = (),
    sarif: str = "",
    fail_on_race: bool = False,
) -> None:
    """Add the check to this run of pytest. Raises pytest.UsageError for a bad option."""
    root = config.invocation_params.dir
    for option, file in (("report", report), ("baseline", baseline), ("sarif", sarif)):
        if file in config.invocation_params.args and _has_lost_its_configuration(config, root / file):
            raise pytest.UsageError(
                f"pytest has taken {file} for a test, and so has not read this project's configuration. "
                f"Write --trizone-{option}={file}, with the equals sign."
            )
    options = CheckOptions(
        root,
        report=root / report if report else None,
        baseline=root / baseline if baseline else None,
        only=tuple(only),
        sarif=root / sarif if sarif else None,
        fails_on_race=fail_on_race,
        is_pytest=True,
    )
    try:
        session = CheckSession(options)
    except ValueError as error:
        raise pytest.UsageError(str(error)) from None
    config.pluginmanager.register(CheckPlugin(run, session), "trizone-check")


def _has_lost_its_configuration(config: pytest.Config, file: Path) -> bool:
    """Return whether this argument has made pytest miss the project's configuration.

    pytest looks for its configuration beside every argument that names a file, before it knows plugins' options.
    """
    folder = config.invocation_params.dir
    if config.inipath is not None or not file.is_file() or file.resolve().is_relative_to(folder.resolve()):
        return False
    candidates = (folder / name for name in ("pytest.ini", "pyproject.toml", "tox.ini", "setup.cfg"))
    return any(_PYTEST_SECTION.search(each.read_bytes()) for each in candidates if each.is_file())


class CheckPlugin:
    """The plugin that records every test's first run, and reruns tests in this process with all fixtures anew."""

    def __init__(self, run: SuiteRun, session: CheckSession) -> None:
        self._run = run
        self._session = session
        self._sites = CallSites(session.options.root)
        session.name_left_out(self._sites.left_out)
        self._origins = Origins(self._sites, run.patches)
        self._watchdog = Watchdog(self._sites)
        run.label_requests(self._origins.header)
        self._items: dict[str, tuple[pytest.Item, float]] = {}  # with the seconds of the first run
        self._reports: list[pytest.TestReport] = []
        self._error: BaseException | None = None  # the current test's first
        self._usual_s: float | None = None  # during a rerun: the duration of the test's first run
        self._slowest_fixtures_s = 0.0
        self._disturbed: set[str] = set()  # the tests whose latest run was a trial
        self._warnings: list[str] = []
        self._lines: list[str] = []

    @pytest.hookimpl(tryfirst=True)
    def pytest_configure(self, config: pytest.Config) -> None:
        """Keep xdist from distributing the tests, since one process must see them all."""
        if hasattr(config.option, "numprocesses"):
            config.option.numprocesses, config.option.dist, config.option.tx = 0, "no", []

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> Generator[None, Any, None]:
        """Check the sites after the suite has run, and after coverage tools have finished."""
        self._sites.test_files = {str(item.path) for item in session.items}
        self._run.process.call("begin_check")
        with interrupting_on_termination():
            outcome = yield
        if outcome.excinfo is not None:
            if outcome.excinfo[0] is KeyboardInterrupt:
                self._session.finish(self._command)  # or an older report would pass for this run's
            self._lines = [ENDED_EARLY]
            return
        if session.config.option.collectonly:
            return
        traceback_style = session.config.option.tbstyle
        if not self._session.options.only:
            session.config.option.tbstyle = "native"  # nobody sees the tracebacks, and pytest's own take long
        try:
            with interrupting_on_termination(), hiding_reruns(session.config, self._reports):
                self._search(session.config)
        except KeyboardInterrupt as interruption:
            outcome.force_exception(interruption)
        session.config.option.tbstyle = traceback_style
        self._lines, has_failed = self._session.finish(self._command)
        self._lines += self._warnings
        if not self._session.search.sites:
            self._lines.append(NO_SITES)
        if has_failed:
            session.testsfailed += 1

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None, Any, None]:
        """Learn a test's sites, unless it sets its own faults and so expects to see just those."""
        has_own_faults = "trizone_faults" in getattr(item, "fixturenames", ())
        self._begin(None, is_rerun=False, reads_effects=not has_own_faults)
        yield
        run = self._end()
        if not has_own_faults:
            self._items[item.nodeid] = item, run.seconds
            self._session.search.learn(item.nodeid, run, is_comparable=False)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_fixture_setup(self, fixturedef: pytest.FixtureDef[object]) -> Generator[None, Any, None]:
        """Leave out the requests of wider fixtures, which belong to no single test."""
        with ExitStack() as stack:
            if fixturedef.scope != "function":
                stack.enter_context(self._origins.paused())
            yield

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_call(self) -> Generator[None, Any, None]:
        """Limit the time of a rerun, and prepare its second call if it has one."""
        second_call = self._origins.second_call
        with second_call.capturing() if second_call else nullcontext(), self._limited():
            yield

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_setup(self) -> Generator[None, Any, None]:
        """Limit the time of a rerun's fixtures, which may call the application too."""
        with self._limited(self._slowest_fixtures_s):
            yield

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_teardown(self) -> Generator[None, Any, None]:
        """Limit the time of a rerun's cleaning up, which may wait for work that a fault has cut short."""
        self._origins.is_paused = True
        with self._limited(self._slowest_fixtures_s):
            yield

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_makereport(self, call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
        """Note the exception with which a test has failed."""
        outcome = yield
        if outcome.get_result().failed and call.excinfo is not None:
            self._error = self._error or call.excinfo.value

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Note the outcome of a phase or a subtest in the first run."""
        self._reports.append(report)
        if report.when != "call":
            self._slowest_fixtures_s = max(self._slowest_fixtures_s, report.duration)

    @pytest.hookimpl(trylast=True)
    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        """Print the report."""
        if self._lines:
            terminalreporter.section("Trizone check")
        for line in self._lines:
            terminalreporter.write_line(line, red=": confirmed: " in line, yellow=": possible: " in line)
        if confirmed := self._session.report(self._command).confirmed:
            terminalreporter._add_stats("confirmed by Trizone", confirmed)  # or the last line would say only "passed"

    def _limited(self, at_least_s: float = 0.0) -> Any:
        """Return a context manager that limits the time of a rerun, and does nothing in the first run."""
        return ExitStack() if self._usual_s is None else self._watchdog.limiting(max(self._usual_s, at_least_s))

    def _search(self, config: pytest.Config) -> None:
        """Run the trials. Each disturbed test then runs once more, to repair the side effects that cannot be undone."""
        project = (*project_folders(self._session.options.root), config.rootpath, *result_folders(config))
        temporary = [config.invocation_params.dir / config.option.basetemp] if config.option.basetemp else []
        with TemporaryDirectory(prefix="trizone-check-") as folder:
            journal = WriteJournal(Path(folder), project, temporary)
            rerun = partial(self._rerun, FileGuard(journal))
            try:
                self._session.run(Runner(rerun, at_once=1, trials=TRIALS, repeats=REPEATS), _ProgressLine(config))
                for test in [each for each in self._items if each in self._disturbed]:
                    rerun({test: None})
            finally:
                self._warnings += journal.summary()

    def _rerun(self, guard: FileGuard, plan: Plan) -> dict[str, RecordedRun]:
        """Run the plan's only test again, on fresh tables."""
        ((test, trial),) = plan.items()
        if trial is None:
            self._disturbed.discard(test)
        else:
            self._disturbed.add(test)
        item, self._usual_s = self._items[test]
        self._run.tables.reset("check")
        self._begin(trial, is_rerun=True, reads_effects=trial is not None and trial.kind == "race")
        # pytest 8.2.2 sets a TestCase's cached instance to None, and makes another only if the attribute is missing.
        if vars(item).get("_instance", item) is None:
            delattr(item, "_instance")
        with guard.undoing(), hiding_one_rerun(item):
            try:
                runtestprotocol(item, nextitem=None)
            except BaseException:
                # After Ctrl-C pytest would tear down only at its end, when the files have been put back. A fixture
                # that restores a file from its own backup would then remove the original.
                self._origins.is_paused = True
                with suppress(BaseException), self._limited(self._slowest_fixtures_s):
                    item.session._setupstate.teardown_exact(None)
                item.session._setupstate.stack.clear()  # after a second Ctrl-C or the time limit
                raise
            return {test: self._end()}

    def _begin(self, trial: Trial | None, *, is_rerun: bool, reads_effects: bool) -> None:
        self._reports.clear()
        self._error = None
        self._watchdog.has_fired = False
        self._run.process.call(
            "begin_recording",
            trial=asdict(trial) if trial else None,
            reads_items=is_rerun and not reads_effects,
            reads_effects=reads_effects,
        )
        self._origins.begin(trial, is_rerun=is_rerun)

    def _end(self) -> RecordedRun:
        """Stop recording, and return the test's requests and outcome."""
        looked, endings = self._origins.end()
        exchanges = [exchange_from(each) for each in self._run.process.call("end_recording")]
        run = RecordedRun(exchanges, "passed", seconds=sum(each.duration for each in self._reports))
        run.looked = looked
        run.endings = endings
        run.second_call = self._origins.second_call.state if self._origins.second_call else ""
        error = self._error
        if failed := next((each for each in self._reports if each.failed), None):
            if isinstance(error, AssertionError) or not isinstance(error, Exception):
                run.outcome = "assertion"
            else:
                run.outcome = "crash" if type(error) in SLIPS else "error"
            run.cause = failure_cause(error)
            message = getattr(getattr(failed.longrepr, "reprcrash", None), "message", "") or failed.longreprtext
            run.failure = message.strip().partition("\n")[0][:200]
            run.output = failed.longreprtext[-OUTPUT_MAX:]
        elif any(each.skipped for each in self._reports):
            run.outcome = "skipped"
        if self._watchdog.has_fired:
            run.outcome = "stopped"
        self._error = None
        return run

    def _command(self, trial: Trial) -> str:
        """Return the command line that repeats the trial."""
        rivals_test = trial.rival.test if trial.rival else ""
        tests = []
        for test in dict.fromkeys(filter(None, (trial.test, rivals_test))):
            _, separator, name = test.partition("::")
            tests.append(os.path.relpath(self._items[test][0].path, self._session.options.root) + separator + name)
        # `outside` is set if the project has not installed Trizone, so that plain pytest would lack the plugin.
        launcher = ("trizone", "run", "--pytest", "--") if self._run.process.outside else ()
        return shlex.join((*launcher, "pytest", "--trizone-check", f"--trizone-only={selector(trial)}", *tests))


class _ProgressLine:
    """Prints a dot for each site and behaviour that is done, as pytest does for tests."""

    def __init__(self, config: pytest.Config) -> None:
        self._reporter: Any = config.pluginmanager.get_plugin("terminalreporter")
        self._shown: int | None = None

    def __call__(self, done: int, total: int) -> None:
        if self._reporter is None or not total:
            return
        if self._shown is None:
            self._shown = 0
            self._reporter.write(f"\nTrizone tries {counted(total, 'behaviour')} at the application's call sites\n")
        for number in range(self._shown + 1, done + 1):
            ends_line = number % DOTS_PER_LINE == 0 or number >= total
            self._reporter.write(f". [{number * 100 // total:3}%]\n" if ends_line else ".")
        self._shown = max(self._shown, done)
        self._reporter.flush()
