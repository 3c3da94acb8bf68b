"""Reads the application's source files for a check: a site's text, its `accept` comments, and its original.

A suite may test a build's copy of the source, as in `.aws-sam/build`. A comment there would not survive the next build,
so the report names the original instead.
"""

from __future__ import annotations

import os
import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache, cached_property
from hashlib import blake2b
from itertools import islice
from pathlib import Path
from typing import Final

from trizone.cluster.runtime.text_decoding import read_limited
from trizone.testing.check.model import CallSite

CALL_LINES_MAX: Final = 50
FOLDERS_MAX: Final = 20_000
"""How many folders are searched for originals."""
BUILD_FOLDERS: Final = frozenset(
    (".aws-sam", ".serverless", ".chalice", "cdk.out", "build", ".build", "_build", "dist")
)
_NO_SOURCES: Final = BUILD_FOLDERS | {"node_modules", "site-packages", "__pycache__"}
_COMMENT: Final = re.compile(r"(?:#|//|/\*)\s*trizone:\s*accept\b([\w\s,-]*).*")
_LAYOUT: Final = re.compile(r"\s(?:#|//)\s.*|[\s,;'\"]")
"""What a formatter or a remark may change in a call."""
_CLIENT_LIBRARIES: Final = frozenset(("aioboto3", "aiobotocore", "aws_xray_sdk", "boto3", "botocore", "pynamodb"))


def is_vendored(path: Path, root: Path) -> bool:
    """Return whether the file belongs to a client library that a build has installed beside the application."""
    if not path.is_relative_to(root):
        return False
    packages = (each for each in path.parents if each.name in _CLIENT_LIBRARIES)
    return any(any(each.parent.glob(f"{each.name}-*-info")) for each in packages)


class SourceFiles:
    """The files below `root`, each read once."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._lines = cache(self._read_lines)
        self._original_of = cache(self._find_original)
        self.fingerprints = cache(self._all_fingerprints)

    def line(self, site: CallSite, offset: int = 0) -> str:
        """Return the source line that is `offset` lines below the site, or "" if there is none."""
        lines = self._lines(site.file) if site.file else []
        number = site.line + offset
        return lines[number - 1] if 0 < number <= len(lines) else ""

    def comments(self, site: CallSite) -> Iterator[str]:
        """Yield what follows "trizone: accept" alone on the line above the site, or on any line of its call."""
        if above := _COMMENT.match(self.line(site, -1).lstrip()):
            yield above[1]
        for line in self._call(site):
            if comment := _COMMENT.search(line):
                yield comment[1]

    def fingerprint(self, site: CallSite) -> str:
        """Return a hash of the call's text without its layout, or "" if the text is unknown."""
        text = "".join(_LAYOUT.sub("", line) for line in self._call(site))
        return blake2b(text.encode(), digest_size=8).hexdigest() if text else ""

    def may_call(self, site: CallSite) -> bool:
        """Return whether the site's file still names its function and its operation, in any style."""
        text = "\n".join(self._lines(site.file)).replace("_", "").lower()
        function = site.function.rpartition(".")[2].replace("_", "").lower()
        operation = site.operation.lower().removesuffix("items").removesuffix("item")  # as document clients name it
        return bool(text) and operation in text and (function in text or function.endswith(">"))

    def original(self, site: CallSite) -> CallSite:
        """Return the same line in the source, if the site lies in a build's copy. Otherwise return the site."""
        file, numbers = self._original_of(site.file)
        return replace(site, file=file, line=numbers[site.line]) if site.line in numbers else site

    def _all_fingerprints(self, file: str) -> Counter[str]:
        """Count the lines of a file by their fingerprints."""
        return Counter(self.fingerprint(CallSite(file, number + 1)) for number in range(len(self._lines(file))))

    def _call(self, site: CallSite) -> Iterator[str]:
        """Yield the site's line, and the following ones until its parentheses are closed."""
        open_parentheses = 0
        for below in range(CALL_LINES_MAX):
            line = self.line(site, below)
            yield line
            open_parentheses += line.count("(") - line.count(")")
            if open_parentheses <= 0:
                return

    def _find_original(self, file: str) -> tuple[str, dict[int, int]]:
        """Return the source file with the same code as a copy, and its line numbers by those of the copy.

        Among equal files, the one that shares most folder names with the copy wins. After a tie, no line is mapped.
        """
        path = Path(file)
        if BUILD_FOLDERS.isdisjoint(path.parts[:-1]):
            return file, {}
        code = self._code(file)
        by_likeness = defaultdict[int, list[str]](list)
        for other in self._files_by_name.get(path.name, ()):
            if list(self._code(other).values()) == list(code.values()):
                by_likeness[len(set(path.parts) & set(Path(other).parts))].append(other)
        best = by_likeness[max(by_likeness, default=0)]
        if len(best) != 1:
            return file, {}
        return best[0], dict(zip(code, self._code(best[0]), strict=True))

    def _code(self, file: str) -> dict[int, str]:
        """Return a file's lines by number, without empty ones and `accept` comments, which may be newer than a copy."""
        lines = (_COMMENT.sub("", line).rstrip() for line in self._lines(file))
        return {number: line for number, line in enumerate(lines, 1) if line}

    @cached_property
    def _files_by_name(self) -> dict[str, list[str]]:
        """The relative paths of the files outside builds, libraries and hidden folders."""
        files = defaultdict[str, list[str]](list)
        for folder, subfolders, names in islice(os.walk(self._root), FOLDERS_MAX):
            subfolders[:] = [each for each in subfolders if each not in _NO_SOURCES and not each.startswith(".")]
            relative = Path(folder).relative_to(self._root)
            for name in names:
                files[name].append(str(relative / name))
        return files

    def _read_lines(self, file: str) -> list[str]:
        with suppress(OSError, ValueError):
            return [line.decode(errors="replace") for line in read_limited(self._root / file).splitlines()]
        return []
