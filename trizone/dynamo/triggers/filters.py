"""Lambda's event filters."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import orjson


def compile_filters(patterns: Sequence[str]) -> Callable[[dict[str, Any]], bool]:
    """Whether a record of an event matches one of the patterns."""
    parsed = [orjson.loads(pattern) for pattern in patterns]
    return lambda record: any(_matches(pattern, record) for pattern in parsed)


def _matches(pattern: Any, value: Any) -> bool:
    if isinstance(pattern, dict):
        return isinstance(value, dict) and all(_matches(each, value.get(name)) for name, each in pattern.items())
    return value in pattern
