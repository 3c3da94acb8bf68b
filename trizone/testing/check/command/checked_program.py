"""`trizone run --check`: runs a user's command once undisturbed, and then again for each round of trials.

A trial injects one fault into one test. For Jest and Vitest, `node_hook.cjs` tells the tests apart, so one round can
hold a trial for each test. Any other command counts as a single test.

A `Plan` maps each test of a round to its trial. `CheckSession` makes the plans and judges the results. A `Monitor` in
the test server's HTTP handler (`Front`) injects the faults, and records each request with its reply as an `Exchange`.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import IO, Final, Literal

import msgspec
import orjson

from trizone.cluster.runtime.tasks import start, unwrap
from trizone.cluster.system.processes import guarding_group
from trizone.operator_tools.launcher.greeting import say
from trizone.operator_tools.launcher.options import UpOptions
from trizone.testing.check.model import Exchange, RecordedRun, Trial
from trizone.testing.check.recording.monitor import Monitor
from trizone.testing.check.search import Plan, Runner
from trizone.testing.check.session import CheckSession
from trizone.testing.redirect.summary import refusal_lines
from trizone.testing.server.front import Front
from trizone.testing.server.options import ServerOptions
from trizone.testing.server.program import report_end
from trizone.testing.server.server import running_server
from trizone.testing.server.user_command import start_program
from trizone.toolkit.local.aws_environment import dummy_environment, node_preload
from trizone.toolkit.local.temporary import temporary_folder
from trizone.toolkit.terminal.progress import warn

HOOK: Final = Path(__file__).with_name("node_hook.cjs")
TRIALS: Final = 2
"""How many trials each kind of fault gets at one call site."""
REPEATS: Final = 2
"""How often in a row a trial leaves a batch partly unprocessed."""
TIMEOUT_S: Final = 15.0
"""A rerun is stopped after this time plus `SLOWDOWN_MAX` times the duration of the first run."""
SLOWDOWN_MAX: Final = 2
OUTPUT_BYTES: Final = 20_000
WHOLE: Final = ""
"""The name of the only test, if the command's tests are unknown."""
FAILS: Final = "The command fails without any fault, so Trizone cannot tell what a fault changes. Make it pass first."


class _HookEvent(msgspec.Struct):
    """A line from the Node hook: either how a `test` has ended, or what became of the reply to a `request`.

    `looked` says whether the code has read the reply's member for unfinished work, such as UnprocessedItems.
    """

    test: str = ""
    outcome: Literal["passed", "assertion", "crash", "error"] = "passed"
    output: str = ""
    request: str = ""
    looked: bool = False


class _InterruptedError(Exception):
    """A signal has ended the check."""


async def check_program(
    command: Sequence[str],
    up: UpOptions,
    options: ServerOptions,
    session: CheckSession,
    repeat: Callable[[Trial], str],
    *,
    needs_requests: bool,
) -> int:
    """Check the command's tests, and print the report. `repeat` gives the command line that repeats a trial.

    Return 1 for a confirmed finding, and else the first run's exit code. Raises CommandError.
    """
    loop = asyncio.get_running_loop()
    stop = asyncio.Event()
    signals: list[int] = []

    def interrupt(number: int) -> None:
        signals.append(number)
        stop.set()

    def rerun(plan: Plan) -> dict[str, RecordedRun]:
        return asyncio.run_coroutine_threadsafe(program.rerun(plan), loop).result()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            loop.add_signal_handler(number, interrupt, number)
    code = 0
    has_failed = False
    async with running_server(up, options, stop) as (front, started):
        with temporary_folder() as folder, suppress(_InterruptedError):
            environment = dummy_environment(os.environ, started.endpoint, options.region)
            program = _Program(command, environment, front, stop, folder, session.options.root)
            code, runs = await program.first_run()
            # There is nothing to check without requests, or if the command fails and counts as a single test.
            if not front.requests or (code and WHOLE in runs):
                if code:
                    say(FAILS)
                return report_end(front, code, needs_requests=needs_requests)
            refused = refusal_lines(front.refused.lines if code else [])  # before the faults cause others
            for test, run in runs.items():
                session.search.learn(test, run, is_comparable=True)
            with suppress(_InterruptedError):
                await asyncio.to_thread(session.run, Runner(rerun, len(runs), TRIALS, REPEATS), _print_progress)
            lines, has_failed = session.finish(repeat)
            print("", *refused, *lines, sep="\n", flush=True)
    if signals:
        return 128 + signals[0]  # as a shell reports a signal
    return 1 if has_failed else code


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
        self._command = command
        self._front = front
        self._stop = stop
        self._folder = folder
        self._root = root
        # The copy finds its settings beside it, so it works wherever NODE_OPTIONS arrives.
        hook_copy = shutil.copyfile(HOOK, folder / HOOK.name)
        self._environment = environment | node_preload(environment, hook_copy)
        self._monitor = Monitor(is_for_pytest=False)
        front.pass_on = self._monitor.handle
        self._usual_s: float | None = None  # the duration of the first run

    async def first_run(self) -> tuple[int, dict[str, RecordedRun]]:
        """Return the exit code and each test's run. The output goes to the user. Raises _InterruptedError."""
        code, whole, events = await self._run({}, None)
        self._usual_s = whole.seconds
        return code, _by_test(whole, events) or {WHOLE: whole}

    async def rerun(self, plan: Plan) -> dict[str, RecordedRun]:
        """Reset the tables, run the command with the plan's trials, and return the runs. Raises _InterruptedError."""
        await self._front.tenants.reset("", self._front.tenants.options.prepare)
        with open(self._folder / "output", "w+b") as output:  # noqa: ASYNC230 (nothing else waits meanwhile)
            _, whole, events = await self._run(plan, output)
            size = output.seek(0, os.SEEK_END)
            output.seek(max(0, size - OUTPUT_BYTES))
            whole.output = output.read().decode(errors="replace")
        if WHOLE in plan:
            return {WHOLE: whole}
        runs = {test: run for test, run in _by_test(whole, events).items() if test in plan}
        # A test that has begun without ending has hung, or has ended its process. Later ones get another round.
        for test in plan.keys() - runs.keys():
            if exchanges := [each for each in whole.exchanges if each.origin.test == test]:
                outcome: Literal["stopped", "failed"] = "stopped" if whole.outcome == "stopped" else "failed"
                runs[test] = replace(whole, exchanges=exchanges, outcome=outcome)
        # The session needs at least one result to make progress.
        return runs or {test: RecordedRun([], "failed") for test in plan}

    async def _run(self, plan: Plan, output: IO[bytes] | None) -> tuple[int, RecordedRun, list[_HookEvent]]:
        """Run the command, in which the hook skips the tests that the plan does not need. Raises _InterruptedError."""
        if self._stop.is_set():
            raise _InterruptedError
        events_file = self._folder / "events"
        events_file.write_bytes(b"")
        planned = list(plan) if plan and WHOLE not in plan else None
        hook_settings = {"root": str(self._root), "events": str(events_file), "planned": planned}
        (self._folder / "hook.json").write_bytes(orjson.dumps(hook_settings))
        self._monitor.begin(plan, reads_items=True)
        started_at = time.monotonic()
        code, has_ended = await self._wait(
            start_program(
                self._command,
                self._environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                process_group=0,
            )
        )
        events = []
        for line in events_file.read_bytes().splitlines():
            with suppress(msgspec.DecodeError):  # a process was killed while it wrote
                events.append(msgspec.json.decode(line, type=_HookEvent))
        run = RecordedRun(await self._monitor.end(), "failed" if code else "passed")
        if not has_ended:
            run.outcome = "stopped"
        run.failure = f"the command ended with code {code}"
        run.seconds = time.monotonic() - started_at
        run.looked = {each.request: each.looked for each in events if each.request}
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
                os.killpg(process.pid, signal.SIGKILL)  # what it has left behind would disturb the next run
            code = unwrap(await ending)
        shell_code = code if code >= 0 else 128 - code
        return shell_code, ending in done


def _by_test(whole: RecordedRun, events: Sequence[_HookEvent]) -> dict[str, RecordedRun]:
    """Divide a run among the tests whose end the hook has seen. It is empty if none of them has made a request."""
    exchanges: Mapping[str, list[Exchange]] = defaultdict(list)
    for each in whole.exchanges:
        exchanges[each.origin.test].append(each)
    runs = {}
    for event in sorted(events, key=lambda each: each.test):
        if event.test and event.test in exchanges:
            first_line = event.output.partition("\n")[0][:200]
            runs[event.test] = RecordedRun(
                exchanges[event.test], event.outcome, first_line, event.output, looked=whole.looked
            )
    return runs
