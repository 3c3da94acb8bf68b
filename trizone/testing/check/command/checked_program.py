"""`trizone run --check`: runs a user's command once undisturbed, and then again for each round of trials.

A trial injects one fault into one test. For Jest and Vitest, a `NodeHook` tells the tests apart, so one round can
hold a trial for each test. Any other command counts as a single test.

If a rerun sends unknown shapes of request before any fault, the command makes up names. A second undisturbed run then
shows which, and the check starts again.

A `Plan` maps each test of a round to its trial. `CheckSession` makes the plans and judges the results. A `Monitor` in
the test server's HTTP handler (`Front`) injects the faults, and records each request with its reply as an `Exchange`.
"""

import asyncio
import os
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import IO, Final, Literal

from trizone.cluster.runtime.tasks import start, unwrap
from trizone.cluster.system.processes import guarding_group
from trizone.operator_tools.launcher.greeting import say
from trizone.operator_tools.launcher.options import UpOptions
from trizone.testing.check.command.deviations import unrepeated_line
from trizone.testing.check.command.failed_tests import failed_tests, failure_text
from trizone.testing.check.command.node_hook import HookEvent, NodeHook, outside_test_lines, unknown_caller_lines
from trizone.testing.check.model import REMAINDERS, CallSite, Ending, Exchange, RecordedRun, Trial
from trizone.testing.check.recording.monitor import Monitor
from trizone.testing.check.request_shapes import ShapeNames
from trizone.testing.check.search import Plan, Runner
from trizone.testing.check.session import CheckSession
from trizone.testing.check.write_journal import project_folders
from trizone.testing.server.front import Front
from trizone.testing.server.options import ServerOptions
from trizone.testing.server.program import invalid_lines, program_environment, report_end
from trizone.testing.server.runner_caches import uncached_command, uncached_variables
from trizone.testing.server.server import running_server
from trizone.testing.server.user_command import start_program
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.progress import warn

TRIALS: Final = 2
"""How many trials each kind of fault gets at one call site."""
REPEATS: Final = 2
"""How often in a row a trial leaves a batch partly unprocessed."""
TIMEOUT_S: Final = 15.0
"""A rerun is stopped after this time plus `SLOWDOWN_MAX` times the duration of the first run."""
SLOWDOWN_MAX: Final = 2
GRACE_S: Final = 3.0
"""How long a command may clean up between SIGTERM and SIGKILL."""
OUTPUT_BYTES: Final = 20_000
WHOLE: Final = ""
"""The name of the only test, if the command's tests are unknown."""
CONCURRENT: Final = " > concurrent tests"
"""Ends the name that the hook gives to all concurrent tests of a file."""
FAILS: Final = "The command fails without any fault, so Trizone cannot tell what a fault changes. Make it pass first."


class _InterruptedError(Exception):
    """A signal has ended the check."""


class _RenamedError(Exception):
    """The sites have got new names, so the trials so far no longer fit."""


async def check_program(
    command: Sequence[str],
    up: UpOptions,
    options: ServerOptions,
    session: CheckSession,
    repeat: Callable[[Trial], str],
    *,
    needs_requests: bool,
    needs_repeats: bool,
) -> int:
    """Check the command's tests, and print the report. `repeat` gives the command line that repeats a trial.

    Return 1 for a confirmed finding, and else the first run's exit code. With `needs_repeats`, a site that the reruns
    do not reach gives 1 too. Raises CommandError.
    """
    loop = asyncio.get_running_loop()
    stop = asyncio.Event()
    signals: list[int] = []

    def interrupt(number: int) -> None:
        signals.append(number)
        stop.set()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            loop.add_signal_handler(number, interrupt, number)
    code = 0
    has_failed = False
    async with running_server(up, options, stop) as (front, started):
        with temporary_folder() as folder:
            environment = program_environment(command, folder, started.endpoint, options)
            program = _Program(command, environment, front, stop, folder, session.options.root)
            session.name_left_out(program.modules.excluded)
            refused: list[str] = []
            with suppress(_InterruptedError):
                code, runs = await program.first_run()
                # There is nothing to check without requests, or if the command fails and counts as a single test.
                if not front.requests or (code and WHOLE in runs):
                    if code:
                        say(FAILS)
                    return report_end(command, front, code, needs_requests=needs_requests or needs_repeats)
                refused = invalid_lines(front, has_failed=bool(code))  # before the faults cause others
                await _search(program, session, runs)
                await program.last_run()
            lines, has_failed = session.finish(repeat)
            if line := unrepeated_line(session.report(repeat), command, is_error=needs_repeats):
                lines.append(line)
                has_failed |= needs_repeats
            print("", *refused, *program.warnings, *lines, sep="\n", flush=True)
    if signals:
        return 128 + signals[0]  # as a shell reports a signal
    return 1 if has_failed else code


async def _search(program: _Program, session: CheckSession, runs: Mapping[str, RecordedRun]) -> None:
    """Run the trials for the first `runs` of the tests. Raises _InterruptedError."""
    loop = asyncio.get_running_loop()

    def rerun(plan: Plan) -> dict[str, RecordedRun]:
        return asyncio.run_coroutine_threadsafe(program.rerun(plan), loop).result()

    async def run_trials() -> None:
        for test, run in runs.items():
            session.search.learn(test, run, is_comparable=True)
        await asyncio.to_thread(session.run, Runner(rerun, len(runs), TRIALS, REPEATS), _print_progress)

    with suppress(_RenamedError):
        await run_trials()
        if not program.may_learn(session.options.only):
            return
        await program.learn_names()
    session.begin()
    session.search.reruns = program.reruns
    await run_trials()


def _print_progress(done: int, total: int) -> None:
    if done < total:
        warn(f"Trizone runs the command again; it has tried {done} of {total} behaviours at call sites.")


class _Program:
    """The user's command. Each run has new tables, no input, and its own process group."""

    def __init__(
        self,
        command: Sequence[str],
        environment: dict[str, str],
        front: Front,
        stop: asyncio.Event,
        folder: Path,
        root: Path,
    ) -> None:
        self._command = uncached_command(command, folder)
        self._front = front
        self._stop = stop
        self._folder = folder
        self._hook = NodeHook(folder / "hook", root, environment)
        self.modules = self._hook.modules
        self._monitor = Monitor(is_for_pytest=False)
        front.pass_on = self._monitor.handle
        self._usual_s: float | None = None  # the duration of the first run
        self._has_passed = False  # in the first run
        self._needs_last_run = False  # whether the latest run was disturbed, or has skipped tests
        self._warnings: list[str] = []
        self._project = project_folders(root)
        self._first_exchanges: list[Exchange] = []
        self._has_learned = False  # the names that vary
        self.reruns = 0
        """How many tests have run again, apart from the last run."""

    @property
    def warnings(self) -> list[str]:
        """The lines about what the check could not see, and about the files of its reruns."""
        return [*self._warnings, *self._hook.journal.summary()]

    async def first_run(self) -> tuple[int, dict[str, RecordedRun]]:
        """Return the exit code and each test's run. The output goes to the user. Raises _InterruptedError."""
        code, whole, events = await self._run({}, None)
        self._hook.journal.keep_first_run()
        self._first_exchanges = whole.exchanges
        self._usual_s = whole.seconds
        self._has_passed = code == 0
        self._warnings = unknown_caller_lines(whole.exchanges)
        runs = _by_test(whole, events)
        if not runs:
            return code, {WHOLE: whole}
        self._warnings += outside_test_lines(whole.exchanges, runs)
        return code, runs

    async def rerun(self, plan: Plan) -> dict[str, RecordedRun]:
        """Run the command with the plan's trials, and return the runs. Raises _InterruptedError and _RenamedError."""
        whole, events = await self._run_again(plan)
        self.reruns += len(plan)
        undisturbed = list(takewhile(lambda each: not each.fault, whole.exchanges))
        if not self._has_learned and _shapes(undisturbed) - _shapes(self._first_exchanges):
            is_usable = WHOLE in plan and whole.outcome == "passed" and undisturbed == whole.exchanges
            await self.learn_names(whole if is_usable else None)
            raise _RenamedError
        if WHOLE in plan:
            return {WHOLE: whole}
        runs = {test: run for test, run in _by_test(whole, events).items() if test in plan}
        if whole.outcome == "stopped":  # the end of one concurrent test does not show that the others have ended
            runs = {test: run for test, run in runs.items() if not test.endswith(CONCURRENT)}
        # A test that has begun without ending has hung, or has ended its process. Later ones get another round.
        for test in plan.keys() - runs.keys():
            if exchanges := [each for each in whole.exchanges if each.origin.test == test]:
                outcome: Literal["stopped", "failed"] = "stopped" if whole.outcome == "stopped" else "failed"
                runs[test] = replace(whole, exchanges=exchanges, outcome=outcome)
        # The session needs at least one result to make progress.
        return runs or {test: RecordedRun([], "failed") for test in plan}

    def may_learn(self, selectors: Sequence[str]) -> bool:
        """Return whether a selector of sites has a name that only `learn_names` could give."""
        tables = {each.table for each in _shapes(self._first_exchanges)}
        named = {each.rpartition("@")[2].partition(":")[0] for each in selectors}
        return bool(tables) and not self._has_learned and any("*" in each for each in named - tables)

    async def learn_names(self, second: RecordedRun | None = None) -> None:
        """Rename the first run's sites after a `second` undisturbed run, or a new one. Raises _InterruptedError."""
        if second is None:
            warn("Trizone runs the command again without faults, to learn which names vary.")
            second, _ = await self._run_again({WHOLE: None})
            self.reruns += 1
        self._has_learned = True
        self._monitor.shapes = ShapeNames(_shapes(self._first_exchanges), _shapes(second.exchanges))
        for each in self._first_exchanges:
            each.site = each.site and self._monitor.shapes.name_of(each.site)

    async def last_run(self) -> None:
        """Run all tests undisturbed, to repair the files that the hook cannot see. Raises _InterruptedError."""
        if self._needs_last_run:
            warn("Trizone runs the command a last time, without faults.")
            await self._run_again({WHOLE: None})

    async def _run_again(self, plan: Plan) -> tuple[RecordedRun, list[HookEvent]]:
        """Reset the tables, run the command, and undo its changes of files. Raises _InterruptedError."""
        self._needs_last_run = plan != {WHOLE: None}
        await self._front.tenants.reset("", self._front.tenants.options.prepare)
        with open(self._folder / "output", "w+b") as output:  # noqa: ASYNC230 (nothing else waits meanwhile)
            begun_at_ns = os.fstat(output.fileno()).st_mtime_ns
            try:
                _, whole, events = await self._run(plan, output)
                if plan.get(WHOLE) and whole.outcome == "failed":
                    await asyncio.to_thread(self._name_failed_test, whole, output, begun_at_ns)
            finally:
                self._hook.journal.undo()
            size = output.seek(0, os.SEEK_END)
            output.seek(max(0, size - OUTPUT_BYTES))
            whole.output = output.read().decode(errors="replace")
        return whole, events

    def _name_failed_test(self, run: RecordedRun, output: IO[bytes], begun_at_ns: int) -> None:
        words = [*" ".join(self._command).split(), *self._command, os.environ.get("GOTESTSUM_JUNITFILE", "")]
        if tests := failed_tests(output, self._project, words, begun_at_ns):
            run.failed_test = tests[0].name
            run.failure = failure_text(tests)

    async def _run(self, plan: Plan, output: IO[bytes] | None) -> tuple[int, RecordedRun, list[HookEvent]]:
        """Run the command, in which the hook skips the tests that the plan does not need. Raises _InterruptedError."""
        if self._stop.is_set():
            raise _InterruptedError
        planned = list(plan) if plan and WHOLE not in plan else None
        # Failures are hidden only if that starts nothing which the first run has not started.
        self._hook.begin(planned, is_rerun=bool(plan), hides_failures=self._has_passed and planned is not None)
        self._monitor.begin(plan, reads_items=True)
        started_at = time.monotonic()
        code, has_ended = await self._wait(
            start_program(
                self._command,
                self._hook.environment | uncached_variables(self._hook.environment),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        )
        events = self._hook.events()
        run = RecordedRun(await self._monitor.end(), "failed" if code else "passed")
        if not has_ended:
            run.outcome = "stopped"
        run.failure = f"the command ended with code {code}"
        run.seconds = time.monotonic() - started_at
        run.looked = {each.request: each.looked for each in events if each.request}
        run.endings = _endings(run.exchanges, events)
        if self._stop.is_set():
            raise _InterruptedError
        return code, run, events

    async def _wait(self, process: subprocess.Popen[bytes]) -> tuple[int, bool]:
        """Return the exit code as a shell reports it, and whether the command has ended by itself."""
        timeout_s = None if self._usual_s is None else TIMEOUT_S + SLOWDOWN_MAX * self._usual_s
        with guarding_group(process.pid):
            ending = start(partial(asyncio.to_thread, process.wait))
            stopping = start(self._stop.wait)
            done, _ = await asyncio.wait([ending, stopping], timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            stopping.cancel()
            with suppress(ProcessLookupError, PermissionError):
                if ending not in done:
                    os.killpg(process.pid, signal.SIGTERM)
                    await asyncio.wait([ending], timeout=GRACE_S)
                os.killpg(process.pid, signal.SIGKILL)  # what it has left behind would disturb the next run
            code = unwrap(await ending)
        shell_code = code if code >= 0 else 128 - code
        return shell_code, ending in done


def _shapes(exchanges: Iterable[Exchange]) -> set[CallSite]:
    """Return the sites that have no line."""
    return {each.site for each in exchanges if each.site and not each.site.file}


def _by_test(whole: RecordedRun, events: Sequence[HookEvent]) -> dict[str, RecordedRun]:
    """Divide a run among the tests whose end the hook has seen. It is empty if none of them has made a request."""
    exchanges: Mapping[str, list[Exchange]] = defaultdict(list)
    for each in whole.exchanges:
        exchanges[each.origin.test].append(each)
    returned = [each for each in events if each.returned]
    runs = {}
    for event in sorted(events, key=lambda each: each.test):
        if event.test and event.test in exchanges:
            first_line = event.output.partition("\n")[0][:200]
            runs[event.test] = RecordedRun(
                exchanges[event.test], event.outcome, first_line, event.output, looked=whole.looked
            )
            runs[event.test].endings = _endings(exchanges[event.test], returned)
    return runs


def _endings(exchanges: Sequence[Exchange], events: Sequence[HookEvent]) -> dict[str, list[Ending | None]]:
    """Return all that the hook knows of results: that a call has returned the remainder which a fault has caused.

    An undisturbed run gets empty results to compare that with. They count only where the trial has a result too.
    """
    if not any(each.fault for each in exchanges):
        return {each.origin.request: [Ending(False, {})] for each in exchanges if each.group and each.origin.request}
    returned = {each.request for each in events if each.returned}
    cut = {each.origin.request for each in exchanges if each.fault not in ("", each.lag)}
    return {request: [Ending(False, dict.fromkeys(REMAINDERS, "returned"))] for request in cut & returned}
