"""Runs one child process of a Lambda handler, which takes one call at a time.

The process fetches events and posts results through its own Runtime API (`runtime_api.py`). It is killed together with
every process that it has started.
"""

import asyncio
import os
import signal
import subprocess
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from typing import Any, Final

from trizone.cluster.system.processes import guarding_group
from trizone.errors import SetupError
from trizone.testing.handlers.definition import Handler
from trizone.testing.handlers.failure import HandlerError, posted_error
from trizone.testing.handlers.launch import Launch
from trizone.testing.handlers.runtime_api import Invocation, RuntimeApi

LOAD_S: Final = 30.0
OUTPUT_BYTES_MAX: Final = 16 << 20
"""The most output from the beginning of one call to that of the next. A handler may print the largest event twice."""
LINE_BYTES_MAX: Final = 256 << 10
"""A longer line is cut into several, as in CloudWatch Logs."""
NEXT_REQUEST_S: Final = 1.0
"""How long a process may take after a call to ask for the next or to exit, as it does after an uncaught error."""
LAST_OUTPUT_S: Final = 0.5
"""How long the output of a process that has ended is read. A daemon that it started may keep the pipe open."""


class HandlerProcess(asyncio.SubprocessProtocol):
    """A handler's process. `output` gets the lines that it prints. `version` is that of the code when it started."""

    def __init__(self, handler: Handler, version: int, output: Callable[[list[str]], None]) -> None:
        self.version = version
        self.launch: Launch | None = None
        self._handler = handler
        self._output = output
        self._api = RuntimeApi(self._kill)
        self._process: asyncio.SubprocessTransport | None = None
        self._guard = ExitStack()  # while open, the process group is killed if this process dies
        self._ended: asyncio.Future[str] = asyncio.Future()  # gets the reason, which completes "The handler ..."
        self._drained: asyncio.Future[None] = asyncio.Future()
        self._line = b""  # the output since the last newline
        self._printed = 0  # bytes since the latest call began

    @property
    def is_usable(self) -> bool:
        """Whether it may take a call."""
        return not self._ended.done()

    async def start(self, environment: Mapping[str, str]) -> None:
        """Start the process, and wait until it has loaded the handler. Raises HandlerError. Always `close` it."""
        try:
            launch = await asyncio.to_thread(Launch, self._handler, environment)
            self.launch = launch
            if launch.code.warning:
                self._output([f"Warning: {launch.code.warning}"])
            await asyncio.get_running_loop().subprocess_exec(
                lambda: self,
                *self._handler.command,
                cwd=launch.code.folder,
                env={**launch.environment, "AWS_LAMBDA_RUNTIME_API": await self._api.start()},
                stdin=subprocess.DEVNULL,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        except SetupError as error:
            raise HandlerError(str(error), was_called=False) from None
        except (OSError, ValueError) as error:
            raise HandlerError(f"The handler's process cannot be started: {error}", was_called=False) from None
        seconds = max(LOAD_S, self._handler.timeout_s)
        if not await self._await(self._api.loaded, seconds, f"did not finish in {seconds:g} s"):
            raise HandlerError(f"While it was loading, the handler {self._ended.result()}", was_called=False)
        # `loaded` has None after a success, and otherwise the error that the process has posted.
        if (posted := self._api.loaded.result()) is not None:
            self._kill("could not be loaded")
            raise posted_error(posted.body, self._handler, was_called=False)

    async def call(self, function_arn: str, event: bytes, request_id: str) -> bytes:
        """Call the handler with the event, and return its result as JSON. Raises HandlerError."""
        self._printed = 0
        seconds = self._handler.timeout_s
        deadline_ms = int((time.time() + seconds) * 1000)
        call = Invocation(request_id, function_arn, deadline_ms, event)
        self._api.offer(call)
        if not await self._await(call.posted, seconds, f"timed out after {seconds:g} s"):
            raise HandlerError(f"The handler {self._ended.result()}", was_called=call.is_taken)
        # The result is in. Wait until the process asks for the next event or exits, so that `is_usable` is accurate.
        either: list[asyncio.Future[Any]] = [call.followed, self._ended]
        await asyncio.wait(either, timeout=NEXT_REQUEST_S, return_when=asyncio.FIRST_COMPLETED)
        posted = call.posted.result()
        if posted.is_error:
            raise posted_error(posted.body, self._handler, was_called=True)
        return posted.body

    async def close(self) -> None:
        """Kill the process group, and wait for the process."""
        self._kill("was stopped")
        try:
            await self._api.close()
            if self._process is not None:
                await asyncio.wait([self._drained], timeout=LAST_OUTPUT_S)
        finally:
            self._guard.close()
            if self._process is not None:
                self._process.close()
            if self.launch is not None:
                self.launch.close()
            self._end_line()

    async def _await(self, answer: asyncio.Future[Any], seconds: float, timeout_reason: str) -> bool:
        """Wait for the answer, and return whether it came in time. If not, kill the process."""
        try:
            await asyncio.wait([answer, self._ended], timeout=seconds, return_when=asyncio.FIRST_COMPLETED)
        finally:
            if not answer.done():
                self._kill(timeout_reason)
        self._end_line()
        return answer.done()

    def _kill(self, reason: str) -> None:
        """Record the reason and kill the process group, but only once, because its id may later be another group's."""
        if not self._ended.done():
            self._ended.set_result(reason)
            self._kill_group()

    def _kill_group(self) -> None:
        if self._process is not None:
            with suppress(ProcessLookupError, PermissionError):  # macOS refuses zombies
                os.killpg(self._process.get_pid(), signal.SIGKILL)
        self._guard.close()

    def _end_line(self) -> None:
        if self._line:
            line = self._line
            self._line = b""
            self._output([line.decode(errors="replace")])

    # --- asyncio's callbacks ---

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Take charge of the new process, and kill it if it was stopped while it started."""
        assert isinstance(transport, asyncio.SubprocessTransport)
        self._process = transport
        self._guard.enter_context(guarding_group(transport.get_pid()))
        if self._ended.done():
            self._kill_group()

    def pipe_data_received(self, _fd: int, data: bytes) -> None:
        """Pass on the complete lines of the output, and kill a process that prints too much."""
        self._printed += len(data)
        if self._printed > OUTPUT_BYTES_MAX:
            self._kill(f"printed more than {OUTPUT_BYTES_MAX >> 20} MiB, and was stopped")
            return
        *lines, self._line = (self._line + data).split(b"\n")
        if lines:
            self._output([line.decode(errors="replace") for line in lines])
        if len(self._line) > LINE_BYTES_MAX:
            self._end_line()

    def process_exited(self) -> None:
        """Record how the process has ended, and kill the rest of its group."""
        assert self._process is not None
        code = self._process.get_returncode() or 0
        self._kill(f"exited with code {code}" if code >= 0 else f"got the signal {-code} ({signal.strsignal(-code)})")

    def connection_lost(self, _error: Exception | None) -> None:
        """Note that the process has ended, and that all its output is read."""
        self._drained.set_result(None)
