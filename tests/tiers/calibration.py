"""Measures how fast this machine runs Python while the tests run, so that one budget fits every machine."""

import statistics
import threading
import time
from typing import Self

PAUSE_S = 1.0
REFERENCE_LOOP_S = 0.0065
"""The CPU time of `_loop` on a machine whose CPU seconds equal calibrated seconds."""


class _Row:
    def __init__(self, number: int) -> None:
        self.key = f"key{number}"
        self.attributes = {"number": number, "list": [number, self.key]}

    def encoded(self) -> bytes:
        return self.key.encode() + repr(self.attributes).encode()


def _loop() -> int:
    """Allocate, call, hash and sort, as the tests do. It uses none of Trizone, which could hide its own slowdown."""
    rows = {row.key: row for row in map(_Row, range(4_000))}
    return sum(len(rows[key].encoded()) for key in sorted(rows))


class Calibration:
    """Times a fixed loop once a second during a `with` block. Whatever slows the tests' cores slows the loop too."""

    def __init__(self) -> None:
        self._samples: list[float] = []
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._sample, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._thread.join()

    @property
    def slowness(self) -> float:
        """The CPU seconds that one calibrated second took on average."""
        return statistics.fmean(self._samples) / REFERENCE_LOOP_S

    def _sample(self) -> None:
        while not (self._samples and self._ended.wait(PAUSE_S)):
            began = time.thread_time()
            _loop()
            self._samples.append(time.thread_time() - began)
