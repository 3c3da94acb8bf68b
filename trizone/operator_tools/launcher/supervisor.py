"""Supervises one child process: starts it, restarts it when it dies, and stops it."""

import asyncio
import contextlib
import os
import signal
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from trizone.cluster.configuration import PREFIX
from trizone.cluster.system.processes import guarding
from trizone.dynamo.backoff import Backoff
from trizone.toolkit.local.parent import PARENT_VARIABLE

STEADY_S = 30.0
"""A process that ran this long was healthy, so its backoff resets."""
PAUSE_FIRST_S = 0.25
PAUSE_MAX_S = 5.0
LOOP_AFTER = 4
"""This many consecutive early exits count as a crash loop."""
BAD_SETTINGS = 2
"""The exit code of a service that cannot use its settings or data. On the first start it ends the run, unless the
cluster works without that process.
"""

CANNOT_BE_STARTED = 1
"""The exit code that is assumed for a process that could not be created."""
_LOG_TAIL_BYTES = 4096


class RestartDelay:
    """The delay before a restart: zero at first, then increasing."""

    def __init__(self) -> None:
        self.deaths = 0

    def after(self, lived_s: float) -> float:
        """Count an exit of the process after `lived_s`, and return the seconds to wait before the restart."""
        self.deaths = 1 if lived_s >= STEADY_S else self.deaths + 1
        return 0.0 if self.deaths == 1 else Backoff(PAUSE_FIRST_S, PAUSE_MAX_S).delay(self.deaths - 2)

    @property
    def looping(self) -> bool:
        """Whether to report a crash loop now."""
        return self.deaths % LOOP_AFTER == 0


@dataclass(frozen=True)
class Command:
    """A child's command line, output file and inherited descriptors. `spare`: the cluster works without it.

    `times_set_aside` counts how often it has set its data aside, after which its next start joins as a new process.
    """

    name: str
    arguments: Sequence[str]
    log: Path
    inherit: tuple[int, ...] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    spare: bool = False
    times_set_aside: Callable[[], int] = lambda: 0


def how_it_ended(code: int) -> str:
    """Describe a child's exit code, which is negative for a signal."""
    if code >= 0:
        return f"ended with exit code {code}"
    with contextlib.suppress(ValueError):
        return f"was ended by {signal.Signals(-code).name}"
    return f"was ended by signal {-code}"


def last_line(log: Path) -> str:
    """Return the last non-blank line of a log, or an empty string."""
    try:
        with log.open("rb") as file:
            size = file.seek(0, os.SEEK_END)
            file.seek(max(0, size - _LOG_TAIL_BYTES))
            lines = file.read().decode("utf-8", "replace").split("\n")
    except OSError:
        return ""
    return next((line.strip() for line in reversed(lines) if line.strip()), "")


def on_signals(stop: Callable[[], None]) -> None:
    """Call `stop` when the process is asked to end."""
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        loop.add_signal_handler(number, stop)


def _inherited() -> dict[str, str]:
    """Return the environment without Trizone's variables: a child takes all its settings from its file."""
    return {name: value for name, value in os.environ.items() if not name.startswith(PREFIX)}


class Child:
    """A process that is kept running.

    `say` gets one line per event for the terminal, and `changed` is called when `pid` changes. Await `run` in a task.
    It returns after `stop`, or when the process cannot use its settings; `failure` then has the reason. A spare process
    is retried instead, with the reason in `unfit`.
    """

    def __init__(self, command: Command, say: Callable[[str], None], changed: Callable[[], None]) -> None:
        self.command = command
        self.pid: int | None = None
        self.failure: str | None = None
        self.unfit = ""
        self._say = say
        self._changed = changed
        self._backoff = RestartDelay()
        self._process: asyncio.subprocess.Process | None = None
        self._stopping = asyncio.Event()
        self._may_run = asyncio.Event()  # cleared while an injected fault keeps the process down
        self._may_run.set()
        self._killed_on_purpose = False
        self._frozen = False

    async def run(self) -> None:
        """Keep the process running until `stop`."""
        starts = 0
        while await self._may_run.wait() and not self._stopping.is_set():
            started = time.monotonic()
            self._killed_on_purpose = False
            times_set_aside = self.command.times_set_aside()
            try:
                code = await self._run_once()
            except OSError as error:  # no room for the log, or for another process
                self._say(f"{self.command.name} cannot be started: {error.strerror}.")
                code = CANNOT_BE_STARTED
            if self._stopping.is_set():
                return
            if code == BAD_SETTINGS and self.command.times_set_aside() > times_set_aside:
                self._say(f"{self.command.name}: {self._failure_reason()} It starts again now.")
                continue
            starts += 1
            if self._killed_on_purpose:
                self._say(f"{self.command.name} was killed by a fault; it starts again when the fault ends.")
                continue
            if code == BAD_SETTINGS and starts == 1 and not self.command.spare:
                self.failure = self._failure_reason()
                return
            if code == BAD_SETTINGS and self.command.spare:
                self._mark_unfit(self._failure_reason())
                pause = PAUSE_MAX_S
            else:
                pause = self._backoff.after(time.monotonic() - started)
                self._report(code, pause)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._stopping.wait(), pause)

    def _failure_reason(self) -> str:
        return last_line(self.command.log) or f"{self.command.name} cannot use its settings."

    def _mark_unfit(self, why: str) -> None:
        """Report the failure once: it persists until the operator acts."""
        if why != self.unfit:
            self._say(
                f"{self.command.name}: {why} The others run without it; it is tried again every {PAUSE_MAX_S:g} s."
            )
        self.unfit = why
        self._changed()

    async def _run_once(self) -> int:
        """Run the process once. Returns its exit code, or the negated signal number."""
        descriptor = os.open(self.command.log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        try:
            # A session of its own: Ctrl-C reaches the launcher only, which stops everything in order.
            self._process = await asyncio.create_subprocess_exec(
                *self.command.arguments,
                stdin=asyncio.subprocess.DEVNULL,
                stdout=descriptor,
                stderr=descriptor,
                start_new_session=True,
                pass_fds=self.command.inherit,
                env={**_inherited(), **self.command.environment, PARENT_VARIABLE: str(os.getpid())},
            )
        finally:
            os.close(descriptor)
        if self._stopping.is_set():  # `stop` was called during the start
            self._send(signal.SIGTERM)
        elif self._killed_on_purpose or self._frozen:  # or `hold` was
            self._send(signal.SIGKILL if self._killed_on_purpose else signal.SIGSTOP)
        self._set_pid(self._process.pid)
        ended = asyncio.ensure_future(self._process.wait())
        with guarding(self._process.pid):  # makes sure that the child ends if the launcher dies
            await asyncio.wait([ended], timeout=STEADY_S)
            if not ended.done():  # it has run steadily, so an earlier problem with its data is over
                self.unfit = ""
            code = await ended
        self._set_pid(None)
        return code

    def _set_pid(self, pid: int | None) -> None:
        self.pid = pid
        self._changed()

    def _report(self, code: int, pause: float) -> None:
        """Tell the user how the process ended, and when it starts again."""
        name = self.command.name
        log = self.command.log
        when = f"in {pause:g} s" if pause else "now"
        if self._backoff.looping:
            self._say(f"{name} has died {self._backoff.deaths} times; look at {log}.")
        reason = f" ({last_line(log)})" if code > 0 else ""
        self._say(f"{name} {how_it_ended(code)}{reason}; starting it again {when}.")

    async def hold(self, *, killed: bool, frozen: bool) -> None:
        """Keep the process down or suspended for an injected fault, or let it run."""
        if self._stopping.is_set():
            return
        if killed:
            self._may_run.clear()
            self._killed_on_purpose = True
            self._send(signal.SIGKILL)
            if self._process is not None:
                await self._process.wait()
        else:
            self._may_run.set()
        if frozen != self._frozen:
            self._frozen = frozen
            self._send(signal.SIGSTOP if frozen else signal.SIGCONT)

    async def stop(self, grace_s: float) -> None:
        """Terminate the process, kill it after `grace_s`, and wait for its exit."""
        await self.hold(killed=False, frozen=False)  # end any fault first: a frozen process cannot handle SIGTERM
        self._stopping.set()
        process = self._process
        if process is None or process.returncode is not None:
            return
        self._send(signal.SIGTERM)
        self._send(signal.SIGCONT)  # someone else may have suspended it
        try:
            await asyncio.wait_for(process.wait(), grace_s)
        except TimeoutError:
            self._say(f"{self.command.name} did not stop within {grace_s:g} s and is ended.")
            self.kill()
            await process.wait()

    def kill(self) -> None:
        """End the process at once."""
        self._stopping.set()
        self._may_run.set()  # wakes `run`, so that it can return
        self._send(signal.SIGKILL)

    def _send(self, number: signal.Signals) -> None:
        if self._process is not None and self._process.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                self._process.send_signal(number)
