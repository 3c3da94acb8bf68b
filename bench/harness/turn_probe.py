"""Records the long turns of a service's event loop. `turns.py` installs this file as `sitecustomize.py`.

Only asyncio's own loop can be timed from outside, so it replaces uvloop. Each line of the service's file has a time,
CPU seconds, and either the name of a callback or "" for a whole turn.
"""

import asyncio
import gc
import json
import signal
import sys
import time
from pathlib import Path
from types import FrameType
from typing import Any, TextIO

RECORDED_S = 0.002
SAMPLE_S = 0.004


class _Probe:
    """Times turns and callbacks by their thread's CPU, which other programs hardly disturb."""

    def __init__(self, file: TextIO) -> None:
        self._file = file
        self._stacks: list[list[str]] = []
        self._collecting_s = 0.0

    def install(self) -> None:
        """Wrap private methods of asyncio, and sample the stack to learn what a callback does."""
        handle_class: Any = asyncio.Handle
        loop_class: Any = asyncio.BaseEventLoop
        run, run_once = handle_class._run, loop_class._run_once
        handle_class._run = lambda handle: self._callback(run, handle)
        loop_class._run_once = lambda loop: self._turn(run_once, loop)
        gc.callbacks.append(self._collection)
        signal.signal(signal.SIGPROF, self._sample)
        signal.siginterrupt(signal.SIGPROF, False)
        signal.setitimer(signal.ITIMER_PROF, SAMPLE_S, SAMPLE_S)

    def _turn(self, run_once: Any, loop: asyncio.BaseEventLoop) -> None:
        before = time.thread_time()
        run_once(loop)
        if (seconds := time.thread_time() - before) > RECORDED_S:
            self._record(seconds, "")

    def _callback(self, run: Any, handle: asyncio.Handle) -> None:
        self._stacks.clear()
        self._collecting_s = 0.0
        before = time.thread_time()
        run(handle)
        if (seconds := time.thread_time() - before) > RECORDED_S:
            self._record(seconds, "garbage collection" if self._collecting_s > seconds / 2 else self._middle_stack())

    def _middle_stack(self) -> str:
        """Name the outermost function and the four innermost ones, half way through the callback."""
        names = self._stacks[len(self._stacks) // 2] if self._stacks else []
        return " > ".join(dict.fromkeys(names[:1] + names[-4:])) or "not sampled"

    def _sample(self, _: int, frame: FrameType | None) -> None:
        names = []
        while frame is not None and frame.f_code is not self._callback.__code__:
            if "/trizone/" in frame.f_code.co_filename:
                names.append(frame.f_code.co_qualname)
            frame = frame.f_back
        self._stacks.append(names[::-1])

    def _collection(self, phase: str, _: object) -> None:
        self._collecting_s += time.thread_time() if phase == "stop" else -time.thread_time()

    def _record(self, seconds: float, name: str) -> None:
        print(json.dumps([time.monotonic(), seconds, name]), file=self._file)


if __name__ == "sitecustomize" and "--config" in sys.orig_argv:
    import uvloop

    uvloop.run = asyncio.run  # type: ignore[assignment]
    _service = Path(sys.orig_argv[-1]).stem
    _Probe(Path(__file__).with_name(f"{_service}.turns").open("a", buffering=1)).install()
