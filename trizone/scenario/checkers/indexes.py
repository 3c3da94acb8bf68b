"""Compares the rows of a secondary index with those that its table's items require."""

from collections.abc import Iterator, Mapping


def wrong_rows[Key: (str, bytes)](
    wanted: Mapping[Key, object], found: Mapping[Key, object]
) -> Iterator[tuple[Key, str]]:
    """Yield each key at which `found` differs from `wanted`, with a phrase that completes "the index ..."."""
    for key in sorted(wanted.keys() | found.keys()):
        if wanted.get(key) != found.get(key):
            if key not in found:
                yield key, "lacks"
            elif key not in wanted:
                yield key, "has too much"
            else:
                yield key, "differs"
