"""Takes samples on a thread while a benchmark runs."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager


@contextmanager
def sampling(take_sample: Callable[[], object], interval_s: float) -> Iterator[None]:
    """Call `take_sample` after each interval during the block. No call outlasts the block."""
    stop = threading.Event()

    def repeat() -> None:
        while not stop.wait(interval_s):
            take_sample()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
