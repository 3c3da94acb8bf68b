"""The watchdog ends a process that hangs, and no other."""

import os
import signal
import subprocess
import sys
from contextlib import contextmanager

import pytest

from tests.support.programs import needs
from trizone.cluster.system import watchdog_process
from trizone.cluster.system.watchdog import EXIT_HUNG
from trizone.cluster.system.watchdog_process import BLOCKED, HELD, WORKING, activity_of

SERVICE = """
import asyncio, ctypes, os, signal, sys, threading, time
from trizone.cluster.system.watchdog import watchdog

def hold_the_interpreter():
    ctypes.PyDLL(None).sleep(100)

def compute(limits=3):
    end = time.monotonic() + limits * {limit_s}
    while time.monotonic() < end:
        pass

async def main():
    with watchdog({limit_s}):
        print("ready", flush=True)
        {statement}

asyncio.run(main())
"""
LIMIT_S = 0.6


@contextmanager
def service(statement, limit_s=LIMIT_S, prefix=()):
    command = [*prefix, sys.executable, "-c", SERVICE.format(limit_s=limit_s, statement=statement)]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True) as process:
        try:
            assert process.stdout.readline() == "ready\n"
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize(
    "statement",
    [
        "hold_the_interpreter()",
        pytest.param("await asyncio.to_thread(hold_the_interpreter)", marks=pytest.mark.extended),
        pytest.param("threading.Event().wait()", marks=pytest.mark.extended),
        pytest.param("compute(limits=1000)", marks=pytest.mark.slow),
    ],
)
def test_a_hung_process_ends_and_shows_where_it_hung(statement):
    with service(statement) as process:
        assert process.wait(60) == EXIT_HUNG
        said = process.stderr.read()
    assert said.startswith("The process hangs, and is ended")
    assert "most recent call first" in said


@pytest.mark.extended
@needs("unshare")
def test_the_first_process_of_a_container_ends_too():
    prefix = ["unshare", "--pid", "--kill-child", "--mount-proc"]
    if subprocess.run([*prefix, "true"], capture_output=True).returncode:
        pytest.skip("this user cannot make a namespace")
    with service("assert os.getpid() == 1; hold_the_interpreter()", prefix=prefix) as process:
        assert process.wait(60) == EXIT_HUNG


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("statement", "limit_s"),
    [
        ("await asyncio.to_thread(input)", LIMIT_S),
        ("os.kill(os.getpid(), signal.SIGSTOP); await asyncio.to_thread(input)", LIMIT_S),
        ("import pdb; pdb.set_trace()", LIMIT_S),
        ("print('x' * 1_000_000, file=sys.stderr)", LIMIT_S),
        ("input()", 0),
    ],
    ids=["idle", "stopped", "debugged", "its log is not read", "turned off"],
)
def test_a_process_that_does_not_hang_outlives_one_with_twice_its_limit(statement, limit_s):
    with service(statement, limit_s) as process:
        with service("hold_the_interpreter()", 2 * LIMIT_S) as hung:
            assert hung.wait(60) == EXIT_HUNG
        process.send_signal(signal.SIGCONT)
        process.communicate("continue\n", 60)
        assert process.returncode == 0


@pytest.mark.rotating
@pytest.mark.parametrize(
    "statement", ["compute()", "(worker := threading.Thread(target=compute)).start(); worker.join()"]
)
def test_a_process_may_compute_for_longer_than_the_limit(statement):
    with service(statement) as process:
        assert process.wait(60) == 0


def test_the_watchdog_ends_with_a_killed_service():
    with service("input()", limit_s=600) as process:
        process.kill()
        assert process.communicate(timeout=60) == ("", "")  # the watchdog holds the second pipe open


@pytest.mark.parametrize(
    ("states", "activity"),
    [("SS", BLOCKED), ("I+", BLOCKED), ("SD", WORKING), ("U", WORKING), ("SX", HELD), ("", HELD)],
)
def test_the_letters_of_linux_and_macos_are_understood(states, activity):
    assert activity_of(states) == activity


@needs("ps")
def test_ps_shows_a_stopped_process_where_there_is_no_proc():
    with service("os.kill(os.getpid(), signal.SIGSTOP)", limit_s=0) as process:
        os.waitpid(process.pid, os.WUNTRACED)
        assert watchdog_process._state_by_ps(process.pid).startswith("T")
