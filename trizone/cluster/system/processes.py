"""Tying a child's life to its parent's, recognising a process by its id, and the limits on files and memory.

Linux has prctl and /proc for the first two. On macOS, a child polls for its parent, and a process makes itself known
by *claims* (claims.py), names that it holds by a lock until it ends.
"""

from __future__ import annotations

import os
import resource
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from pathlib import Path

from trizone.cluster.system import claims
from trizone.cluster.system.kernel import c_function, has_proc

PARENT_CHECK_S = 0.2
_PR_SET_PDEATHSIG = 1  # linux/prctl.h
_OPEN_FILES = (61_440, 24_576, 10_240)
"""Usual values of kern.maxfilesperproc. macOS allows 256 files at first, and may refuse its own hard limit."""
_prctl = c_function("prctl")


def end_with_parent(parent: int) -> None:
    """Kill this process when its parent, whose id is `parent`, ends from now on."""
    if _prctl is not None:
        _prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    else:
        threading.Thread(target=_watch, args=(parent,), name="parent-watch", daemon=True).start()


def _watch(parent: int) -> None:
    never = threading.Event()
    while os.getppid() == parent:
        never.wait(PARENT_CHECK_S)
    os.kill(os.getpid(), signal.SIGKILL)


@contextmanager
def guarding(child: int) -> Iterator[None]:
    """Kill the child if this process ends within the block.

    This adds to `end_with_parent` where there is no prctl, because a suspended child cannot poll for its parent.
    """
    with _killing_at_exit(child) if _prctl is None else nullcontext():
        yield


def guarding_group(group: int) -> AbstractContextManager[None]:
    """Kill the process group if this process ends within the block, even by SIGKILL."""
    return _killing_at_exit(-group)


@contextmanager
def _killing_at_exit(target: int) -> Iterator[None]:
    """Keep a shell that kills `target` when its input closes at this process's death. The block's end removes it."""
    with ExitStack() as stack:
        with suppress(OSError):  # no room for another process
            command = ["/bin/sh", "-c", f"read line; kill -9 {target}"]
            nowhere = subprocess.DEVNULL
            guard = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=nowhere, stderr=nowhere, start_new_session=True
            )
            stack.callback(stack.enter_context(guard).kill)
        yield


def raise_in_thread(thread: int, error: type[BaseException]) -> None:
    """Make the thread with this identifier raise the error when it next runs Python code."""
    import ctypes

    ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(thread), ctypes.py_object(error))


def declare_open(file: Path) -> None:
    """Let `has_open` and `is_running` find this process, until it ends."""
    if not has_proc():
        for name in (_name(os.getpid()), _name(os.getpid(), file)):
            with suppress(OSError):  # it has the name already, or commands will not find it
                claims.claim(name)


def has_open(pid: int, file: Path) -> bool:
    """Whether a process of this user, which has called `declare_open`, uses the file."""
    with suppress(OSError):
        if not has_proc():
            return claims.is_claimed(_name(pid, file))
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(OSError):
                if descriptor.samefile(file):
                    return True
    return False


def exists(pid: int) -> bool:
    """Whether there is a process that has called `declare_open`. It may have ended a moment ago."""
    return Path(f"/proc/{pid}").exists() if has_proc() else is_running(pid)


def is_running(pid: int) -> bool:
    """As `exists`, but False for a process that has ended and waits for its parent to notice."""
    if not has_proc():
        return claims.is_claimed(_name(pid))
    try:
        # The state follows the command's name, which is in parentheses. Z is a zombie.
        return Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[0] != b"Z"
    except OSError:
        return False


def _name(pid: int, file: Path | None = None) -> str:
    return f"process/{pid}" if file is None else f"process/{pid}/{file.stat().st_dev}/{file.stat().st_ino}"


def limit_memory(bytes_max: int) -> None:
    """Make larger allocations of this process fail, and let no crash dump its memory. macOS may ignore the limit."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with suppress(OSError, ValueError):  # a lower limit is in force, or macOS refuses this one
        resource.setrlimit(resource.RLIMIT_DATA, (bytes_max, bytes_max))


def raise_file_limit() -> None:
    """Allow this process as many open files as possible. Raises OSError and ValueError."""
    if sys.platform == "linux":
        _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    raise_small_file_limit()


def raise_small_file_limit() -> None:
    """Raise the low default limit of open files on macOS, to the first value that it accepts. Linux's stays."""
    if sys.platform != "linux":
        soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
        for wanted in _OPEN_FILES:
            with suppress(OSError, ValueError):
                resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(wanted, hard)), hard))
                return
