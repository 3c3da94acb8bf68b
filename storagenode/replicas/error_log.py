"""Logs and counts a node's unforeseen errors, and tells them from those that must stop the node."""

import logging
import os
import traceback
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from trizone.cluster.features import TooOldError
from trizone.cluster.replica_problems import error_detail
from trizone.cluster.runtime.tasks import Tasks
from trizone.storagenode.core.log_errors import LogError
from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.replicas.incidents import WRITES_FILES, Incident, ReplicaWork

ERRORS_FILE_VARIABLE: Final = "_TRIZONE_ERRORS_FILE"
"""Set by Trizone's own tests, which must fail although the node goes on. Older releases refuse unknown TRIZONE_*."""

_log = logging.getLogger(__name__)


def tell_tests(error: Exception) -> None:
    """Append the error's type and frames to the file that `ERRORS_FILE_VARIABLE` names, if it is set."""
    if path := os.environ.get(ERRORS_FILE_VARIABLE):
        with suppress(OSError), Path(path).open("a", encoding="utf-8") as file:
            file.write(f"{type(error).__name__} ({_frames(error)})\n")


def _frames(error: Exception) -> str:
    frames = traceback.extract_tb(error.__traceback__)
    return " > ".join(f"{each.filename}:{each.lineno} {each.name}" for each in frames)


def _is_of_raft(error: Exception) -> bool:
    """Return whether the error has interrupted a step of Raft, after which the replica must not vote."""
    modules = (frame.f_globals.get("__name__", "") for frame, _ in traceback.walk_tb(error.__traceback__))
    return any(module.startswith("trizone.replication.") for module in modules)


class NodeErrors:
    """Hears of the errors of all replicas. `observer` gets each one that is logged, and `count` is their number."""

    def __init__(self, tasks: Tasks, observer: Callable[[Exception], None], *, has_key_service: bool) -> None:
        self._has_key_service = has_key_service
        self._tasks = tasks
        self._observer = observer
        self.count = 0

    def stop_node_if_shared(self, work: ReplicaWork, error: Exception) -> None:
        """Stop the node and raise the error, if it concerns what all replicas share."""
        is_of_disk = work in WRITES_FILES and isinstance(error, OSError | StoreError)
        if is_of_disk or error is self._tasks.error or isinstance(error, LogError | TooOldError) or _is_of_raft(error):
            self._tasks.fail(error)
            raise error

    def add(self, partition: int, incident: Incident, error: Exception) -> None:
        """Log an error with its traceback. Its message may quote an item, so a node that encrypts leaves it out."""
        self.count += 1
        what = f"partition {partition}: {error_detail(*incident)}"
        if self._has_key_service:
            _log.error("%s (%s)", what, _frames(error))
        else:
            _log.error("%s", what, exc_info=error)
        self._observer(error)
