"""A decorator for tests that run on the virtual loop."""

from collections.abc import Callable, Coroutine
from functools import wraps
from typing import Any

from tests.support.simulated.virtual_loop import run_virtual


def in_virtual_time[**P, T](function: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, T]:
    """Turn a coroutine function into a plain function that runs it with `run_virtual`."""

    @wraps(function)
    def run(*arguments: P.args, **keywords: P.kwargs) -> T:
        return run_virtual(function(*arguments, **keywords))

    return run
