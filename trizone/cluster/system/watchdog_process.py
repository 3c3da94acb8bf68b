"""The watchdog's own process, which ends its parent if that stops sending heartbeats on standard input.

It runs as a script without Trizone's packages, and imports little, because every service has one. It counts its own
looks at the parent and reads no clock, so time in which the machine or the container was suspended does not count.

Without heartbeats it samples the parent's threads. The parent is HELD if it is stopped, traced or cannot be inspected,
which resets the count. It is WORKING if a thread runs or waits for a disk, and BLOCKED if all sleep. At the limit it
gets SIGALRM, for which watchdog.py has installed handlers that print its stacks and exit.
"""

import os
import select
import sys

ROUNDS_MAX = 30
"""The limit is divided into this many rounds."""
QUIET_ROUNDS = 5
"""The first of them, in which the parent is not looked at. Heartbeats come more often."""
SAMPLES_PER_ROUND = 5
WORKING_FACTOR = 10
"""A parent that computes, or waits for a core or a disk, gets this many times the limit."""
HELD, WORKING, BLOCKED = "held", "working", "blocked"
SIGALRM = 14
_STDIN, _STDERR = 0, 2


def activity_of(states: str) -> str:
    """Classify a process by its threads' letters in ps(1). X stands for an attached debugger."""
    if not states or set(states) & set("TtX"):
        return HELD
    return WORKING if set(states) & set("RDU") else BLOCKED


def silence_after(rounds: float, activities: set[str]) -> float:
    """Return the rounds that count against the parent, after one more in which it showed these activities."""
    if HELD in activities:
        return 0
    # Threads that wait for the interpreter's lock wake often, but a process that works never has all of them asleep.
    return rounds + (1 if BLOCKED in activities else 1 / WORKING_FACTOR)


def _thread_states(pid: int) -> str:
    """Return the letters for `activity_of`, or none if they cannot be read."""
    try:
        if not os.path.exists("/proc/self/task"):
            return _state_by_ps(pid)
        if b"\nTracerPid:\t0\n" not in _read(f"/proc/{pid}/status"):
            return "X"
        lines = [_read(f"/proc/{pid}/task/{thread}/stat") for thread in os.listdir(f"/proc/{pid}/task")]
    except OSError:
        return ""
    return "".join(line.rpartition(b") ")[2][:1].decode() for line in lines)


def _state_by_ps(pid: int) -> str:
    import subprocess

    return subprocess.run(["/bin/ps", "-o", "stat=", "-p", str(pid)], capture_output=True, text=True).stdout.strip()


def _read(path: str) -> bytes:
    """Return a file of /proc, which is empty once its thread has ended."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except FileNotFoundError, ProcessLookupError:
        return b""


def _activity(parent: int) -> str:
    """Sample the parent. If nobody reads the stderr that both share, as in a suspended terminal, it is HELD."""
    _, writable, _ = select.select([], [_STDERR], [], 0)
    return activity_of(_thread_states(parent)) if writable else HELD


def _has_input(timeout_s: float) -> bool:
    return bool(select.select([_STDIN], [], [], timeout_s)[0])


def _is_hung(parent: int, limit_s: float) -> bool:
    """Wait for the next heartbeat or the end of the input, and return whether the limit passed first."""
    round_s = limit_s / ROUNDS_MAX
    if _has_input(QUIET_ROUNDS * round_s):
        return False
    rounds: float = QUIET_ROUNDS
    while rounds < ROUNDS_MAX:
        activities = set()
        for _ in range(SAMPLES_PER_ROUND):
            activities.add(_activity(parent))
            if _has_input(round_s / SAMPLES_PER_ROUND):
                return False
        rounds = silence_after(rounds, activities)
    return True


def watch(parent: int, limit_s: float) -> None:
    """Return when the parent closes the pipe or has been ended."""
    while not _is_hung(parent, limit_s):
        if not os.read(_STDIN, 4096):
            return
    if os.getppid() == parent:
        try:
            print(f"The process hangs, and is ended: its event loop has not run for {limit_s:g} s.", file=sys.stderr)
        finally:
            os.kill(parent, SIGALRM)


if __name__ == "__main__":
    watch(int(sys.argv[1]), float(sys.argv[2]))
