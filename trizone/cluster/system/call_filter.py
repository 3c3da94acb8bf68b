"""Finds out whether a filter of system calls, such as systemd's or a container's, lets this process call `mincore`.

The units of 0.6.0 and older have the kernel kill a process for that call, and an upgrade with pip keeps them. A process
cannot read its filter, so a child tries the call.
"""

import subprocess
import sys
from functools import cache
from typing import Final

from trizone.cluster.system.kernel import c_function

_PR_GET_SECCOMP: Final = 21
_TRIAL_TIMEOUT_S: Final = 30
_TRIAL: Final = """
import ctypes, sys
libc, zero = ctypes.CDLL(None), ctypes.c_size_t(0)
libc.prctl(4, zero, zero, zero, zero)  # PR_SET_DUMPABLE: being killed leaves no core dump
sys.exit(libc.mincore(None, zero, None))
"""


@cache
def allows_mincore() -> bool:
    """Return whether `mincore` works. Only under a filter does the first call block, for the start of a process."""
    prctl = c_function("prctl")
    if prctl is not None and prctl(_PR_GET_SECCOMP, 0, 0, 0, 0) == 0:
        return True
    command = [sys.executable, "-I", "-S", "-c", _TRIAL]
    try:
        trial = subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, timeout=_TRIAL_TIMEOUT_S, check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return False
    return trial.returncode == 0
