"""Knows a project's modules, and which of them the user has excluded from the check with "trizone: test code".

Neither a module's name nor its importers exclude it. A library's public module, or one that a framework loads by name,
may be called `utils` and be imported only by tests, just as a helper is.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable
from contextlib import suppress
from functools import cache, cached_property
from io import FileIO  # a running test may have replaced `open`
from itertools import islice
from pathlib import Path
from typing import Final

from trizone.cluster.runtime.text_decoding import read_limited
from trizone.testing.check.sources import FOLDERS_MAX

PYTHON_SUFFIXES: Final = (".py",)
JAVASCRIPT_SUFFIXES: Final = (".js", ".cjs", ".mjs", ".jsx", ".ts", ".cts", ".mts", ".tsx")
_COMMENT: Final = re.compile(r"^\s*(?:#|//|/\*)\s*trizone:\s*test code\b", re.MULTILINE)
_NO_SOURCES: Final = frozenset(("node_modules", "site-packages", "__pycache__"))


class ProjectModules:
    """The files of one language below `root`, by their relative paths. `is_test` knows the tests and their folders."""

    def __init__(self, root: Path, suffixes: tuple[str, ...], is_test: Callable[[str], bool]) -> None:
        self._suffixes = suffixes
        self._is_test = is_test
        self._text = cache(self._read)
        self._root = root

    def is_excluded(self, file: str) -> bool:
        """Return whether the user has marked the file as test code."""
        return bool(_COMMENT.search(self._text(file)))

    def excluded(self) -> list[str]:
        """Return all marked files that would otherwise belong to the application."""
        return [each for each in self._files if not self._is_test(each) and self.is_excluded(each)]

    @cached_property
    def _files(self) -> list[str]:
        """All files outside libraries and hidden folders."""
        files: list[str] = []
        for folder, subfolders, names in islice(os.walk(self._root), FOLDERS_MAX):
            subfolders[:] = [each for each in subfolders if each not in _NO_SOURCES and not each.startswith(".")]
            relative = Path(folder).relative_to(self._root)
            files += [str(relative / name) for name in names if name.endswith(self._suffixes)]
        return files

    def _read(self, file: str) -> str:
        with suppress(OSError, ValueError), FileIO(self._root / file) as source:
            return read_limited(source).decode(errors="replace")
        return ""
