"""Compares the rows of a secondary index with those that its table's items require."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import AnyStr


def wrong_rows(wanted: Mapping[AnyStr, object], found: Mapping[AnyStr, object]) -> Iterator[tuple[AnyStr, str]]:
    """Yield each key at which `found` differs from `wanted`, with a phrase that completes "the index ..."."""
    for key in sorted(wanted.keys() | found.keys()):
        if wanted.get(key) != found.get(key):
            if key not in found:
                yield key, "lacks"
            elif key not in wanted:
                yield key, "has too much"
            else:
                yield key, "differs"
