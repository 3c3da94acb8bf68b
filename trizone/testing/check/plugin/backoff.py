"""Shortens the application's sleeps between the attempts of a batch that a check keeps returning unprocessed.

An exponential backoff over a dozen attempts would take minutes.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import Any, Final

SLEEP_S: Final = 0.001
_SLEEPS: Final = (time.sleep, asyncio.sleep)


class ShortBackoff:
    """A patch of `sleep`, for the code of which `is_retrying` says so."""

    def __init__(self, is_retrying: Callable[[], bool]) -> None:
        self._is_retrying = is_retrying
        self._patched: list[tuple[dict[str, Any], partial[Any]]] = []

    def begin(self) -> None:
        """Replace `sleep` in every module that has it, unless a test has replaced it."""
        if self._patched:
            return
        for names in [vars(each) for each in list(sys.modules.values()) if type(each) is ModuleType]:
            if any(names.get("sleep") is each for each in _SLEEPS):
                names["sleep"] = partial(self._sleep, names["sleep"])
                self._patched.append((names, names["sleep"]))

    def end(self) -> None:
        """Restore the original functions."""
        patched = self._patched
        self._patched = []
        for names, patch in patched:
            if names.get("sleep") is patch:
                names["sleep"] = patch.args[0]

    def _sleep(self, original: Callable[..., Any], delay: float, *arguments: Any, **keywords: Any) -> Any:
        return original(min(delay, SLEEP_S) if self._is_retrying() else delay, *arguments, **keywords)
