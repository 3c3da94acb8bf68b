"""Runs stages as processes, and gives one verdict."""

import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from tests.tiers.plans import Stage

INTERRUPTED, NOTHING_SELECTED = 2, 5
"""Exit statuses of pytest."""
GRACE_S = 30
FAVOURED_NICE = -7
"""As much CPU as five services get, for the workers with their clients and in-process clusters."""


def run_tier(stages: Sequence[Stage], arguments: Sequence[str], *, may_be_empty: bool = False) -> bool:
    """Run the stages, print what has failed, and return whether the tier has passed."""
    began = time.monotonic()
    with tempfile.NamedTemporaryFile("r") as failures:
        statuses = _run_stages(stages, [f"--failures={failures.name}", "-rfEs", "--durations=10", *arguments])
        print("\n== summary", *sorted({f"Failed: {command.strip()}" for command in failures}), sep="\n")
    failed = {name: status for name, status in statuses.items() if status not in (0, NOTHING_SELECTED)}
    for name, status in failed.items():
        print(f"The stage '{name}' ended with exit status {status}.")
    passed = not failed and (may_be_empty or 0 in statuses.values())
    print(f"{'PASSED' if passed else 'FAILED'} in {time.monotonic() - began:.0f} s")
    return passed


def _run_stages(stages: Sequence[Stage], arguments: Sequence[str]) -> dict[str, int]:
    """Run every stage, also after a failure. The output of a background stage waits in its pipe until the end."""
    processes, statuses = {}, {}

    def finish_background() -> None:
        for stage, process in processes.items():
            if stage not in statuses:
                statuses[stage] = _follow(stage, process)

    try:
        for stage in stages:
            if stage.alone:
                finish_background()
            processes[stage] = _start(stage, arguments)
            if not stage.background:
                statuses[stage] = _follow(stage, processes[stage])
        finish_background()
    except KeyboardInterrupt:
        _interrupt([process for process in processes.values() if process.poll() is None])
    return {stage.name: statuses.get(stage, INTERRUPTED) for stage in stages}


def _start(stage: Stage, arguments: Sequence[str]) -> subprocess.Popen:
    """Start a stage in a group of its own, so that it and its workers get exactly one SIGINT, from `_interrupt`."""
    command = [*stage.command, *arguments]
    process = subprocess.Popen(
        ["nice", *command] if stage.background else command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE if stage.background else None,
        process_group=None if stage.favoured else 0,
        start_new_session=stage.favoured,
    )
    if stage.favoured:
        _favour_session(process.pid)
    return process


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
