"""Fails a simulation in which a serving storage node syncs a file, or allocates space, on its event loop.

A simulation has one thread, so work counts as off the loop while a `SimulatedExecutor` runs it.
"""

import os
import sys
import traceback
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path

from tests.support.simulated.process import current_process
from trizone.storagenode.replicas.error_log import ERRORS_FILE_VARIABLE

ALLOWED = {
    "DowngradeGuard._add": "once for each mark of a data directory, in the step that encrypts or deflates a store",
    "Replicas._add": "only for a store that is damaged between its creation and its first read",
    "StorageNode._spare_stores": "the node is ending",
    "StorageNode._give_up": "the node is ending",
}
"""The functions that may wait for the disk, each with its reason."""
_IS_IN_THREAD = ContextVar("is_in_thread", default=False)


@contextmanager
def off_the_loop():
    """Treat the block as the work of a thread."""
    token = _IS_IN_THREAD.set(True)
    try:
        yield
    finally:
        _IS_IN_THREAD.reset(token)


def note_disk_wait(operation, path):
    """Report a wait on the loop as a failure of the process, since its code might handle an exception."""
    process = current_process()
    if process is None or _IS_IN_THREAD.get() or not process.guards_loop:
        return
    callers = [frame.f_code.co_qualname for frame, _ in traceback.walk_stack(sys._getframe(1))]
    if ALLOWED.keys().isdisjoint(callers):
        problem = f"the event loop waits for the {operation} of {path}, in {' < '.join(callers[:10])}"
        process.failed(process.name, AssertionError(problem))
        fail_at_teardown(problem)


def fail_at_teardown(problem):
    """Fail the running test, even if it never asks its cluster for failures."""
    if errors_file := os.environ.get(ERRORS_FILE_VARIABLE):
        with Path(errors_file).open("a") as file:
            print(problem, file=file)
