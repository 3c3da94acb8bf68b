"""An index holds what its table says."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import AnyStr


def wrong_rows(wanted: Mapping[AnyStr, object], found: Mapping[AnyStr, object]) -> Iterator[tuple[AnyStr, str]]:
    """Yield each key at which the index's rows are not the `wanted` ones, and what the index does there."""
    for key in sorted(wanted.keys() | found.keys()):
        if wanted.get(key) != found.get(key):
            yield key, "lacks" if key not in found else "has too much" if key not in wanted else "differs"
