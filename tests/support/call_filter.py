"""Runs a command under the filter of system calls that systemd builds for a unit, without root or a running systemd.

python call_filter.py UNIT COMMAND...
"""

import ctypes
import ctypes.util
import errno
import os
import re
import subprocess
import sys
from pathlib import Path

_ROOT = Path(__file__).parents[2]
UNITS = {
    "current": _ROOT / "deploy/systemd/trizone@.service",
    "released": _ROOT / "tests/data/systemd/released.service",
}
"""The released one is that of 0.6.0. All earlier releases have the same filter."""
_KILL, _ERRNO, _ALLOW = 0x80000000, 0x00050000, 0x7FFF0000


def under_filter(unit):
    """Return the words that precede a command. Skips the test where something is missing."""
    import pytest  # the script itself starts sooner without these

    from tests.support import programs

    programs.require("systemd-analyze")
    if not ctypes.util.find_library("seccomp"):
        pytest.skip("libseccomp is not installed (Debian: libseccomp2)")
    return sys.executable, "-I", "-S", __file__, str(UNITS[unit])


def _groups():
    listing = subprocess.check_output(["systemd-analyze", "syscall-filter"], text=True, stderr=subprocess.DEVNULL)
    groups = re.findall(r"(?m)^(@\S+)\n((?: +.*\n)+)", listing)
    return {name: re.findall(r"(?m)^ +([@\w-]+)$", members) for name, members in groups}


def _calls(names, groups):
    return set().union(*(_calls(groups[name], groups) if name in groups else {name} for name in names))


def _apply(unit):
    groups = _groups()
    allowed = _calls(["@default"], groups)
    for is_denied, names in re.findall(r"(?m)^SystemCallFilter=(~?)(.*)", unit):
        calls = _calls(names.split(), groups)
        allowed = allowed - calls if is_denied else allowed | calls
    error = re.search(r"(?m)^SystemCallErrorNumber=(\w+)", unit)
    refusal = _ERRNO | getattr(errno, error[1]) if error else _KILL
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    context = ctypes.c_void_p(seccomp.seccomp_init(_ERRNO | errno.ENOSYS))  # for calls that systemd does not know
    for name in _calls(["@known"], groups):
        if (number := seccomp.seccomp_syscall_resolve_name(name.encode())) >= 0:
            seccomp.seccomp_rule_add(context, ctypes.c_uint32(_ALLOW if name in allowed else refusal), number, 0)
    assert seccomp.seccomp_load(context) == 0


if __name__ == "__main__":
    _apply(Path(sys.argv[1]).read_text())
    os.execvp(sys.argv[2], sys.argv[2:])
