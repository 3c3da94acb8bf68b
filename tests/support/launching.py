"""Runs `trizone up` as a user would, for tests of it."""

import io
import json
import os
import queue
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any

import pytest

from tests.support.programs import require
from tests.support.sources import HAS_GIT, ROOT
from trizone.__main__ import main

READY = "Trizone is ready at "
START_S = 90.0
"""Only ends a start that hangs. Beside other clusters, each process may get a tenth of a core for its imports."""


def trizone_command(*arguments: str) -> list[str]:
    """The command line of `trizone`."""
    return [sys.executable, "-m", "trizone", *arguments]


def version_at(commit: str, folder: Path) -> Sequence[str]:
    """Unpack a commit of this repository. Skips the test where the history is missing, as in a source archive."""
    archive = HAS_GIT and subprocess.run(["git", "-C", ROOT, "archive", commit], capture_output=True, check=False)
    if not archive or archive.returncode:
        assert commit != os.environ.get("UPGRADE_FROM"), f"there is no commit {commit}"
        pytest.skip("needs earlier releases: use a git clone with its whole history")
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    python = ("env", f"PYTHONPATH={folder}", sys.executable, "-P")
    loaded = subprocess.check_output([*python, "-c", "import trizone; print(trizone.__file__)"], text=True)
    assert loaded.startswith(str(folder))
    return (*python, "-m", "trizone")


def finished(*arguments: str, timeout: float = 30) -> subprocess.CompletedProcess[str]:
    """Run a command that ends by itself.

    Linux shares the CPU among sessions first, and each service has one. In pytest's, a status can take 20 s.
    """
    return subprocess.run(
        trizone_command(*arguments),
        capture_output=True,
        text=True,
        timeout=timeout,
        check=False,
        start_new_session=True,
    )


def called(*arguments: str) -> subprocess.CompletedProcess[str]:
    """As `finished`, but in this process, which is much cheaper. It suits commands that start nothing."""
    with redirect_stdout(io.StringIO()) as output, redirect_stderr(io.StringIO()) as errors:
        code = main(arguments)
    return subprocess.CompletedProcess(arguments, code, output.getvalue(), errors.getvalue())


class Up:
    """A running `trizone up`, with the lines that it prints. `command`: run this in its place."""

    def __init__(self, *arguments: str, command: Sequence[str] | None = None) -> None:
        self.started = time.monotonic()
        whole = trizone_command("up", *arguments) if command is None else [*command, *arguments]
        self.process = subprocess.Popen(whole, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.lines: list[str] = []
        self._news: queue.Queue[str | None] = queue.Queue()
        self._passed_over: list[str] = []
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            self.lines.append(line.rstrip("\n"))
            self._news.put(line.rstrip("\n"))
        self._news.put(None)

    def line_with(self, text: str, timeout: float = START_S) -> str:
        """The first line that holds `text` and was not asked for before: processes print in any order. Fails the test
        when the output ends or `timeout` seconds pass before."""
        if (line := next((line for line in self._passed_over if text in line), None)) is not None:
            self._passed_over.remove(line)
            return line
        deadline = time.monotonic() + timeout
        while True:
            try:
                line = self._news.get(timeout=max(0.0, deadline - time.monotonic()))
            except queue.Empty:
                line = None
            assert line is not None, f"no line with {text!r} in {self.lines}"
            if text in line:
                return line
            self._passed_over.append(line)

    def endpoint(self) -> str:
        """The endpoint, once the cluster is ready."""
        return self.line_with(READY).removeprefix(READY).split()[0]

    def stop(self, number: signal.Signals = signal.SIGINT, timeout: float = 30) -> int:
        """Ask it to stop; its exit code."""
        self.process.send_signal(number)
        return self.process.wait(timeout)


@contextmanager
def running(*arguments: str, command: Sequence[str] | None = None) -> Iterator[Up]:
    """`trizone up` for as long as the block runs; its children never outlive it."""
    up = Up(*arguments, command=command)
    try:
        yield up
    finally:
        if up.process.poll() is None:
            try:
                up.stop(signal.SIGTERM)
            except subprocess.TimeoutExpired:
                up.process.kill()
                up.process.wait()


def isolated(script, folder, timeout=280):
    """Run a shell script with a network, mounts and processes of its own."""
    unshare = ["unshare", "--net", "--mount", "--pid", "--kill-child", "--mount-proc"]
    require("unshare", "ip", "setpriv")
    if subprocess.run([*unshare, "true"], capture_output=True).returncode:
        pytest.skip("needs namespaces: run as root")
    script = f'trizone() {{ "$PYTHON" -m trizone "$@"; }}; ip link set lo up; {script}'
    environment = {"PATH": os.environ["PATH"], "PYTHON": sys.executable, "XDG_CONFIG_HOME": str(folder)}
    command = [*unshare, "sh", "-ec", script]
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, timeout=timeout)


def status_of(data: Path) -> dict[str, Any]:
    """What `trizone status --json` prints."""
    shown = finished("status", "--json", "--data", str(data))
    assert shown.returncode == 0, shown.stderr
    content: dict[str, Any] = json.loads(shown.stdout)
    return content


def pids_of(data: Path) -> dict[str, int]:
    """Process ids by name, as the launcher has recorded them; without processes that are down."""
    processes = json.loads((data / "run.json").read_text())["processes"]
    return {process["name"]: process["pid"] for process in processes if process["pid"]}


def is_alive(pid: int) -> bool:
    """Whether there is a process of this id that still runs."""
    try:
        os.kill(pid, 0)
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    except ProcessLookupError, FileNotFoundError:
        return False
    return state != "Z"
