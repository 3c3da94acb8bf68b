"""Runs the test server as a child process of a Python test run, and sends it commands (see `suite_control.py`).

The parent opens the port, so requests can queue while the child starts. Commands are lines of JSON on a socket pair:
they may name files, which no HTTP route accepts. The child ends when that socket closes, or when its parent dies.
"""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from itertools import count
from json import dumps, loads
from os import getpid  # a test's patch of os.getpid must not look like a fork
from typing import Any, ClassVar, Final, Literal, TypeAlias

from trizone import _why_unable_to_run
from trizone.testing.redirect.connections import ServerConnections
from trizone.toolkit.local.parent import PARENT_VARIABLE, import_path

BACKLOG: Final = 4_096
STOP_S: Final = 10.0
MOCKED_HEADER: Final = "x-trizone-mocked"
"""Marks a request whose new table ends with the suite's mock."""
ResetScope: TypeAlias = Literal["all", "mock", "test", "check", "seed"]
"""Which tables a reset deletes: all, those created under moto's mock, those created since the test or the check began,
or only the initial tables from the seed."""


def moto_account() -> str:
    """Return the account id that moto would put into ARNs now."""
    return os.environ.get("MOTO_ACCOUNT_ID") or "123456789012"


class ServerProcess:
    """The test server's process. The constructor starts it without waiting for it."""

    outside: ClassVar[tuple[str, str] | None] = None
    """The Python and the PYTHONPATH of Trizone's installation, if that is not in this process's environment."""

    def __init__(self, *, repairs: bool = False) -> None:
        if reason := _why_unable_to_run():
            raise RuntimeError(reason)
        self.repairs = repairs
        self._start()

    def _start(self) -> None:
        self._control, theirs = socket.socketpair()
        self._control.settimeout(None)
        with theirs, socket.create_server(("127.0.0.1", 0), backlog=BACKLOG) as listening:
            listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            port = listening.getsockname()[1]
            descriptors = listening.fileno(), theirs.fileno()
            python, python_path = self.outside or (sys.executable, import_path())
            # The suite's settings for coverage and warnings are not meant for the server.
            left_out = ("COV", "PYTHONHOME", "PYTHONW") if self.outside else ("COV", "PYTHONW")
            inherited = {name: value for name, value in os.environ.items() if not name.startswith(left_out)}
            arguments = [dumps(value) for value in (*descriptors, self.repairs)]
            self._process = subprocess.Popen(
                [python, "-P", "-m", "trizone.cli.suite_server", *arguments],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                env=inherited | {PARENT_VARIABLE: str(getpid()), "PYTHONPATH": python_path},
                pass_fds=descriptors,
                start_new_session=True,  # fixtures still need it after Ctrl-C
            )
        self.endpoint = f"http://127.0.0.1:{port}"
        self.connections = ServerConnections(port)
        self._owner = getpid()
        self._replies = self._control.makefile("rb")
        self._numbers = count()
        self._turn = threading.Lock()

    def call(self, command: str, **arguments: object) -> Any:
        """Send a command to the server, and return its result.

        Raises ValueError if the server refuses it, and RuntimeError if the server has ended.
        """
        if getpid() != self._owner:  # a forked worker must not reset the tables of the others
            self._start()
        with self._turn, suppress(ConnectionError):
            number = next(self._numbers)
            self._control.sendall(dumps([number, moto_account(), command, arguments], allow_nan=False).encode() + b"\n")
            for line in self._replies:
                answered, result, error = loads(line)
                if answered != number:  # a test's time limit has interrupted an earlier call
                    continue
                if error:
                    raise ValueError(error)
                return result
        raise RuntimeError(f"Trizone's server has ended with code {self._process.wait()}.")

    def close(self) -> None:
        """Stop the child and wait for it. A forked copy of the parent leaves it running."""
        if getpid() != self._owner:
            return
        self.connections.close()
        with self._control, self._replies, suppress(OSError):
            self._control.shutdown(socket.SHUT_RDWR)
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(STOP_S)
        self._process.kill()
        self._process.wait()
