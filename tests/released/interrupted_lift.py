"""Stands in for `trizone` in a data check. Before the first `up`, the cluster is killed in its lift, and restarted.

Usage: python -m tests.released.interrupted_lift MARKER ARGUMENT...
"""

import json
import os
import signal
import sys
from pathlib import Path

from tests.support.launching import finished, running, trizone_command
from tests.support.waiting import eventually
from trizone.cluster.features import FLOOR_LEVEL

START_S = 120


def levels(data):
    """Return the feature level of each region, once auto-admin answers."""
    shown = finished("cluster", "upgrade", "--json", "--data", data)
    return [] if shown.returncode else [each["feature_level"] for each in json.loads(shown.stdout)]


def descendants(pid):
    children = [int(each) for path in Path(f"/proc/{pid}/task").glob("*/children") for each in path.read_text().split()]
    return [*children, *(each for child in children for each in descendants(child))]


def kill_and_restart(arguments):
    data = arguments[arguments.index("--data") + 1]

    def is_lifting():
        """Return whether auto-admin has committed the lift, which the nodes have yet to save. 0.7.0 needs none."""
        logs = (path.read_text() for path in Path(data).rglob("logs/auto-admin*"))
        return any("is lifted from" in each or "the feature level is now" in each for each in logs)

    with running(*arguments) as up:
        eventually(is_lifting, "the level rises", timeout=START_S, step=0.002)
        for pid in (up.process.pid, *descendants(up.process.pid)):
            os.kill(pid, signal.SIGKILL)
        up.process.wait()
    with running(*arguments) as up:
        up.line_with("is ready at", START_S)
        eventually(lambda: min(levels(data), default=0) >= FLOOR_LEVEL, "every region has reached the floor")
        assert up.stop() == 0, up.lines


if __name__ == "__main__":
    marker, *words = sys.argv[1:]
    if words[0] == "up" and not os.path.exists(marker):
        kill_and_restart(words[1:])
        Path(marker).touch()
    os.execv(sys.executable, trizone_command(*words))
