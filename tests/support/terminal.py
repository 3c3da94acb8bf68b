"""Runs a command in a pseudo-terminal, as a person at a keyboard would."""

import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import termios
import time
from contextlib import contextmanager

_SEQUENCE = re.compile(r"\x1b\[[0-9;?]*[ -/]*[@-~]")
EDITING_BEGINS, EDITING_ENDS = "\x01", "\x02"
"""These stand in the text where a line editor turns bracketed paste on and off."""
_POSITION_REQUEST = b"\x1b[6n"


class Terminal:
    """The command's controlling terminal, so that Ctrl-C is a signal. `raw` has all that it wrote."""

    def __init__(self, command, environment, rows, columns):
        self._master, slave = pty.openpty()
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))
        inherited = {name: value for name, value in os.environ.items() if name not in ("LINES", "COLUMNS")}
        self.process = subprocess.Popen(
            command,
            stdin=slave,
            stdout=slave,
            stderr=slave,
            env={**inherited, "TERM": "xterm", **environment},
            start_new_session=True,
            preexec_fn=_take_terminal,
        )
        os.close(slave)
        self.raw = bytearray()
        self._unread = b""

    def type(self, keys):
        os.write(self._master, keys.encode())

    def expect(self, pattern, timeout=60):
        """Wait until the output matches, and return its text up to the match's end, without control sequences."""
        deadline = time.monotonic() + timeout
        while True:
            text = _plain(self._unread)
            if found := re.search(pattern, text):
                self._unread = text[found.end() :].encode()
                return text[: found.end()]
            assert self._read(deadline), f"no {pattern!r} in {text[-2000:]!r}"

    def wait(self, timeout=60):
        """Read to the end, and return the exit code."""
        deadline = time.monotonic() + timeout
        while self._read(deadline):
            pass
        return self.process.wait(timeout)

    def close(self):
        """Hang up, as when the window is closed."""
        if self._master is not None:
            os.close(self._master)
            self._master = None

    def _read(self, deadline):
        if not select.select([self._master], [], [], max(0, deadline - time.monotonic()))[0]:
            return False
        try:
            data = os.read(self._master, 1 << 16)
        except OSError:  # Linux's way to say that the command has ended
            return False
        if _POSITION_REQUEST in data:
            self.type("\x1b[1;1R")
        self.raw += data
        self._unread += data
        return bool(data)


def _take_terminal():
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # a shell's background job ignores it
    fcntl.ioctl(0, termios.TIOCSCTTY, 0)


def _plain(data):
    """Return the text, with spaces where the cursor moved to the right."""
    text = re.sub(r"\x1b\[([0-9]*)C", lambda found: " " * int(found[1] or 1), data.decode(errors="replace"))
    text = text.replace("\x1b[?2004h", EDITING_BEGINS).replace("\x1b[?2004l", EDITING_ENDS)
    return _SEQUENCE.sub("", text).replace("\r", "")


@contextmanager
def in_terminal(command, environment={}, *, rows=24, columns=100):  # noqa: B006
    terminal = Terminal(command, environment, rows, columns)
    try:
        yield terminal
    finally:
        terminal.close()
        terminal.process.kill()
        terminal.process.wait()
