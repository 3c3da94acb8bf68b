"""Keeps Python's garbage collector away from a large value that has no cycles and will soon be freed.

A collection starts when the objects created, less those freed, exceed a threshold. One that visits a decoded request of
16 MB holds the event loop for tens of milliseconds, and finds nothing. So the threshold is raised for as long as such a
value lives. Cycles are still collected if they fill that allowance.
"""

import gc
import weakref
from collections.abc import Callable


class _Threshold:
    """The collector's first threshold, which is its usual value plus the current allowances."""

    def __init__(self) -> None:
        self._usual = self._allowed = 0

    def allow(self, objects: int) -> None:
        """Raise the threshold by this many objects, or take back an allowance with its negative."""
        if not self._allowed:
            self._usual = gc.get_threshold()[0]
        self._allowed += objects
        gc.set_threshold(self._usual + self._allowed)


_threshold = _Threshold()


def postpone_collections(owner: object, objects: int) -> Callable[[], object]:
    """Let this many more objects be created without a collection, and return the function that ends that.

    It also ends when `owner` is freed, as after a router has closed with a request in flight.
    """
    _threshold.allow(objects)
    return weakref.finalize(owner, _threshold.allow, -objects)
