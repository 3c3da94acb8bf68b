"""Turns a function that writes to a file descriptor into a stream that the caller reads at its own pace."""

import os
import threading
from collections.abc import Callable
from typing import Final

from trizone.cluster.system.files import large_pipe

PIPE_BYTES: Final = 1 << 20


class Piped:
    """Runs `write(descriptor)` in its own thread, which blocks until the data is read.

    Any thread may call `read` and `close`.
    """

    def __init__(self, name: str, write: Callable[[int], int | None]) -> None:
        self.result: int | None = None
        self._write = write
        self._error: Exception | None = None
        self._lock = threading.Lock()
        self._read_from, self._write_to = large_pipe(PIPE_BYTES)
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._thread.start()

    def read(self, size: int) -> bytes:
        """The next `size` bytes, fewer only at the end. Raises what the function raised, ValueError after `close`."""
        with self._lock:
            if self._read_from < 0:
                raise ValueError("the pipe is closed")
            parts = []
            while size > 0 and (data := os.read(self._read_from, size)):
                parts.append(data)
                size -= len(data)
            if size > 0:
                self._thread.join()
                if self._error is not None:
                    raise self._error
            return b"".join(parts)

    def close(self) -> None:
        """Let the function end, if it has not, and wait for it; a second call does nothing."""
        with self._lock:
            if self._read_from >= 0:
                # The writer finds a broken pipe.
                os.close(self._read_from)
                self._read_from = -1
        self._thread.join()

    def _run(self) -> None:
        try:
            self.result = self._write(self._write_to)
        except Exception as error:  # raised again in the reader
            self._error = error.with_traceback(None)  # a cycle would keep what `write` holds, such as a reader slot
        finally:
            os.close(self._write_to)
