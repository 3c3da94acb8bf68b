"""Runs the cluster of `trizone demo` in a child process, which removes it when the demo ends in any way.

The child has a session of its own, so that Ctrl-C at the prompt does not reach it. It stops when its standard input
closes, which happens even if the demo is killed. It answers with one line of JSON: its data directory, or an error.
"""

import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from trizone.errors import CommandError
from trizone.toolkit.local.parent import import_path

LOG_SEGMENT_BYTES = 1 << 20
"""Small logs, because the folder may be in memory and the shop is small."""


@contextmanager
def temporary_cluster(port: int) -> Iterator[Path]:
    """Start a cluster in three zones, and yield its data directory. Raises CommandError."""
    with subprocess.Popen(
        [sys.executable, "-P", "-m", __name__, str(port)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        env={**os.environ, "PYTHONPATH": import_path()},
        start_new_session=True,
    ) as child:
        assert child.stdout is not None
        answer = json.loads(child.stdout.readline() or "{}")
        if "directory" not in answer:
            unknown = "The cluster has not started; trizone up --ephemeral shows its messages."
            raise CommandError(answer.get("error", unknown), answer.get("code", 1))
        yield Path(answer["directory"])


def _serve(port: int) -> None:
    """Be the child: run the launcher in a temporary folder until standard input closes."""
    from trizone.operator_tools.launcher.launcher import up
    from trizone.operator_tools.launcher.options import UpOptions
    from trizone.toolkit.local.temporary import temporary_folder

    answers = os.dup(1)
    os.dup2(2, 1)  # the launcher's own messages would disturb the prompt

    def answer(**members: object) -> None:
        with suppress(OSError):  # the demo has ended already
            os.write(answers, json.dumps(members).encode() + b"\n")

    signal.signal(signal.SIGTERM, lambda *_: sys.exit())  # until the launcher handles it
    threading.Thread(target=_stop_when_input_closes, daemon=True).start()
    try:
        with temporary_folder() as folder:
            data = folder / "data"
            settings = {"log_segment_bytes": str(LOG_SEGMENT_BYTES), "leaders": "spread"}
            up(UpOptions(data, port, settings=settings), lambda: answer(directory=str(data)))
    except CommandError as error:
        answer(error=str(error), code=error.code)


def _stop_when_input_closes() -> None:
    os.read(0, 1)
    os.kill(os.getpid(), signal.SIGTERM)


if __name__ == "__main__":
    _serve(int(sys.argv[1]))
