"""How a child of the launcher makes sure that it does not outlive it."""

from __future__ import annotations

import ctypes
import os
import signal
import sys

PARENT_VARIABLE = "TRIZONE_PARENT"
"""Names the launcher's process id in the environment of its children."""

_PR_SET_PDEATHSIG = 1  # linux/prctl.h


def die_with_parent() -> None:
    """Make the kernel end this process when the launcher exits for any reason. Does nothing without a launcher.

    The child calls this at startup rather than between fork and exec, so the launcher can use vfork despite its
    threads. A changed parent id shows that the launcher has already exited.
    """
    parent = os.environ.pop(PARENT_VARIABLE, None)
    if parent is None:
        return
    ctypes.CDLL(None, use_errno=True).prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != int(parent):
        sys.exit(1)
