"""Divides long computations into steps, between which a `StepRunner` lets other requests be served. Pure.

A computation is a generator that yields wherever it may be interrupted. The same generator runs at once for a small
input, so the result and the order of errors do not depend on the size.
"""

from collections.abc import Callable, Generator, Iterable
from typing import Final

SLICE_BYTES: Final = 1 << 20
"""Hashing, searching or compressing this much takes a few milliseconds at most."""

type Steps[Result] = Generator[None, None, Result]


def at_once[Result](steps: Steps[Result]) -> Result:
    """Run all steps without a pause, and return the result."""
    try:
        while True:
            next(steps)
    except StopIteration as end:
        result: Result = end.value
        return result


def in_one_step[Result](steps: Steps[Result]) -> Result | None:
    """Return the result if the first step is the last, and otherwise None."""
    try:
        next(steps)
    except StopIteration as end:
        result: Result = end.value
        return result
    return None


def map_steps[Input, Result](function: Callable[[Input], Result], inputs: Iterable[Input]) -> Steps[list[Result]]:
    """Apply the function to one input in each step, and return the results."""
    results = []
    for each in inputs:
        results.append(function(each))
        yield
    return results


def slices(data: bytes) -> Iterable[bytes]:
    """Yield the data in parts that are each one step's work."""
    return (data[at : at + SLICE_BYTES] for at in range(0, len(data), SLICE_BYTES))
