"""Repeats work in the background of a run."""

import threading
import time
from collections.abc import Callable


class RepeatingThread:
    """A thread that calls `work` at most once per `interval_s`. As a daemon, it never delays the process's exit."""

    def __init__(self, work: Callable[[], object], interval_s: float) -> None:
        self._work = work
        self._interval_s = interval_s
        self._stopping = threading.Event()
        self._error: Exception | None = None
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Let the current call be the last."""
        self._stopping.set()

    def finish(self) -> None:
        """Stop, wait for the current call, and raise the error that has ended the work, if any."""
        self.stop()
        self._thread.join()
        if self._error:
            raise self._error

    def _run(self) -> None:
        due = time.monotonic() + self._interval_s
        try:
            while not self._stopping.wait(max(0.0, due - time.monotonic())):
                due = time.monotonic() + self._interval_s
                self._work()
        except Exception as error:
            self._error = error
