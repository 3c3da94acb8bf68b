"""Runs stages as processes, and collects their results."""

import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from tests.tiers.plans import Stage
from tests.tiers.summary import INTERRUPTED, Finished, Result

GRACE_S = 30
FAVOURED_NICE = -7
"""As much CPU as five services get, for the workers with their clients and in-process clusters."""


def run_stages(stages: Sequence[Stage], arguments: Sequence[str]) -> list[Finished]:
    """Run every stage, also after a failure. The output of a background stage waits in its pipe until the end."""
    processes, statuses = {}, {}
    with tempfile.TemporaryDirectory() as folder:
        try:
            for stage in stages:
                command = [*stage.command, f"--results={folder}/{stage.name}", *arguments]
                # In a group of its own, a stage with its workers gets exactly one SIGINT, from `_interrupt`.
                processes[stage] = subprocess.Popen(
                    ["nice", *command] if stage.background else command,
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE if stage.background else None,
                    stderr=subprocess.STDOUT,
                    process_group=None if stage.favoured else 0,
                    start_new_session=stage.favoured,
                )
                if stage.favoured:
                    _favour_session(processes[stage].pid)
                if not stage.background:
                    statuses[stage] = _follow(stage, processes[stage])
            statuses |= {stage: _follow(stage, processes[stage]) for stage in stages if stage.background}
        except KeyboardInterrupt:
            _interrupt([process for process in processes.values() if process.poll() is None])
        return [Finished(each.name, statuses.get(each, INTERRUPTED), _read(Path(folder, each.name))) for each in stages]


def _favour_session(pid: int) -> None:
    """Raise a session's share of the CPU, where Linux divides it among sessions first. Only root may.

    Each service has a session, so a cluster with three regions would leave all of pytest a twentieth of the CPU.
    """
    with suppress(OSError):
        Path(f"/proc/{pid}/autogroup").write_text(str(FAVOURED_NICE))


def _follow(stage: Stage, process: subprocess.Popen) -> int:
    print(f"== {stage.name}", flush=True)
    while process.stdout and (output := process.stdout.read1()):
        sys.stdout.buffer.write(output)
        sys.stdout.buffer.flush()
    return process.wait()


def _interrupt(processes: Sequence[subprocess.Popen]) -> None:
    """Let pytest stop its clusters. Kill what is left after a grace period or a second Ctrl-C."""
    for process in processes:
        os.killpg(process.pid, signal.SIGINT)
    with suppress(subprocess.TimeoutExpired, KeyboardInterrupt, OSError):
        for process in processes:
            sys.stdout.buffer.write(process.communicate(timeout=GRACE_S)[0] or b"")
    for process in processes:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)


def _read(path: Path) -> list[Result]:
    return [Result(*row) for row in json.loads(path.read_text())] if path.exists() else []
