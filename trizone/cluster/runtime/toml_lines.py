"""Finds the line of a key or of a list's entry in TOML, for error messages.

tomllib keeps no positions. So each candidate gets its line number as a suffix, and the text is parsed again.
"""

import re
import tomllib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

_MARK: Final = re.compile(r"__line([0-9]+)__")


def line_of_key(text: str, path: Sequence[str | int]) -> int:
    """Return the line of the key at `path`, or else that of the nearest table around it, or 0."""
    for length in range(len(path), 0, -1):
        key = re.escape(str(path[length - 1])) + r"""(?=["']?[ \t]*[=.\]])"""
        found = _find(_marked(text, key), path[:length])
        if lines := [int(line) for name, _ in found for line in _MARK.findall(name)]:
            return min(lines)
    return 0


def line_of_entry(text: str, path: Sequence[str], index: int, entry: str) -> int:
    """Return the line of the string `entry`, which has this index in the list at `path`, or else that of the list."""
    for _, entries in _find(_marked(text, re.escape(entry) + """(?=["'])"""), path):
        if isinstance(entries, list) and (mark := _MARK.search(str(entries[index : index + 1]))):
            return int(mark[1])
    return line_of_key(text, path)


def _marked(text: str, pattern: str) -> object:
    candidate = re.compile(pattern)
    lines = (candidate.sub(rf"\g<0>__line{number}__", line) for number, line in enumerate(text.split("\n"), 1))
    with suppress(ValueError, RecursionError):
        return tomllib.loads("\n".join(lines))
    return None


def _find(table: object, path: Sequence[str | int]) -> Iterator[tuple[str, object]]:
    """Yield the marked keys at `path`, with their values."""
    for key, value in table.items() if isinstance(table, dict) else ():
        if _MARK.sub("", key) == path[0]:
            yield from _find(value, path[1:]) if len(path) > 1 else [(key, value)]
