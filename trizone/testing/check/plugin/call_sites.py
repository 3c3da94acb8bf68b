"""Tells the application's code from tests and libraries, and finds the application's frames on a stack.

`pytest --trizone-check` injects faults only into the application's requests, and reports the lines that made them.
"""

from __future__ import annotations

import os
import re
import sysconfig
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from inspect import CO_OPTIMIZED
from pathlib import Path
from types import CodeType, FrameType
from typing import Final, Literal, NamedTuple

from trizone.testing.check.model import CALLERS_MAX, SourceLine
from trizone.testing.check.project_modules import PYTHON_SUFFIXES, ProjectModules
from trizone.testing.check.sources import is_vendored

TEST_FOLDERS: Final = frozenset(("test", "tests", "testing", "__tests__"))
_TEST_FILE: Final = re.compile(r"(test_.*|.*_tests?|tests?|conftest)\.py")
_TEARDOWNS: Final = ("tearDown", "asyncTearDown")
"""unittest runs these as a part of the test."""
_INSTALLED: Final = frozenset(("site-packages", "dist-packages"))
_OWN_FOLDER: Final = str(Path(__file__).parents[3]) + os.sep
_STANDARD_LIBRARY: Final = sysconfig.get_path("stdlib") + os.sep


class SourceFile(NamedTuple):
    """A file's role, and its name in the report."""

    role: Literal["application", "test", "library"]
    name: str = ""


class CallerFrame(NamedTuple):
    """A frame of the application, and the line at which it was when the stack was read."""

    frame: FrameType
    file: str
    line: int


class CallSites:
    """A classifier of stack frames. Set `test_files` to the files that pytest has collected, whatever their names."""

    def __init__(self, root: Path) -> None:
        self.test_files: set[str] = set()
        self._root = root
        self._files: dict[str, SourceFile] = {}
        self.modules = ProjectModules(root, PYTHON_SUFFIXES, self._is_test)

    def left_out(self) -> list[str]:
        """Return the modules on the stacks so far that count as test code only for their comment or their name."""
        tests = [each.name for each in list(self._files.values()) if each.role == "test"]  # a thread may add one
        return [each for each in tests if not self._is_in_suite(each) and Path(each).name != "conftest.py"]

    def callers(self, frame: FrameType | None) -> tuple[list[CallerFrame], bool]:
        """Return the application's frames, outermost first, and whether test code has called the outermost.

        The search ends with the thread or task. There are none if the innermost code outside the libraries is a test's
        or a fixture's.
        """
        found: list[CallerFrame] = []
        is_test_inside = False  # whether test code is nearer to the request than any frame of the application
        while frame is not None:
            function = frame.f_code.co_name
            role, name = self._file(frame.f_code.co_filename)
            if role == "application" and _module(frame.f_back).startswith("_pytest."):
                role = "test"  # a fixture in a plugin
            if role == "library":
                if function == "_run" and _module(frame) == "asyncio.events":
                    break  # whoever runs the event loop need not have started this task
                if function == "_call_unwatched" and _module(frame) == "trizone.testing.check.plugin.results":
                    # The check repeats a stream's handler from there, with its first call still on the stack.
                    return found[::-1], True
                # A test's patch of botocore, as is common with moto, is not the author of the request.
                if function == "_api_call" and _module(frame) == "botocore.client":
                    is_test_inside = False
            elif role == "test" and not found:
                is_test_inside = True
            elif role == "test" or is_test_inside:
                # Either the walk has reached the calling test, or the application has called back into test code.
                if function in _TEARDOWNS:
                    return [], True
                return found[::-1], True
            elif found and found[-1].frame.f_code.co_name.startswith("<") and found[-1].file == name:
                found[-1] = found[-1]._replace(frame=frame)  # a comprehension is a part of its function
            else:
                found.append(CallerFrame(frame, name, frame.f_lineno))
            frame = frame.f_back
        return found[::-1], is_test_inside

    def _file(self, filename: str) -> SourceFile:
        if (known := self._files.get(filename)) is None:
            known = self._files[filename] = self._classify(filename)
        return known

    def _classify(self, filename: str) -> SourceFile:
        """Decide from a file's path whether it belongs to the application, its tests or a library."""
        path = Path(os.path.normpath(self._root / filename))
        if _INSTALLED.intersection(path.parts):
            # The project may be installed, as by tox. Then its source is here too.
            packages_index = max(index for index, part in enumerate(path.parts) if part in _INSTALLED)
            inner = path.parts[packages_index + 1 :]
            sources = (self._root.joinpath(folder, *inner) for folder in ("", "src"))
            source = next(filter(os.path.isfile, sources), None)
            if source is None:
                return SourceFile("library")
            path = source
        elif filename.startswith(("<", _OWN_FOLDER, _STANDARD_LIBRARY)) or path.suffix != ".py":
            return SourceFile("library")
        if is_vendored(path, self._root):
            return SourceFile("library")
        name = os.path.relpath(path, self._root)
        return SourceFile("test" if self._is_test(name) or self.modules.is_excluded(name) else "application", name)

    def _is_test(self, name: str) -> bool:
        """Return whether pytest has collected the file with this relative path, or its name or folder is a test's."""
        return self._is_in_suite(name) or bool(_TEST_FILE.fullmatch(Path(name).name))

    def _is_in_suite(self, name: str) -> bool:
        """Return whether pytest has collected the file with this relative path, or it lies in a folder of tests."""
        path = Path(os.path.normpath(self._root / name))
        folders = (self._root.name, *Path(name).parts[:-1]) if path.is_relative_to(self._root) else Path(name).parts
        return str(path) in self.test_files or not TEST_FOLDERS.isdisjoint(folders)


def stack_of(callers: list[CallerFrame]) -> tuple[SourceLine, ...]:
    """Return the lines of these frames, innermost first, as far as an `Origin` has room for them."""
    innermost = callers[::-1][: CALLERS_MAX + 1]
    return tuple(SourceLine(each.file, each.line, qualified_name(each.frame.f_code)) for each in innermost)


def qualified_name(code: CodeType) -> str:
    """Return a function's name with its classes. Python 3.10 gets the same, so that all versions share a baseline."""
    if name := getattr(code, "co_qualname", ""):
        return name
    return _qualified_names(code.co_filename).get((code.co_name, code.co_firstlineno), code.co_name)


@cache
def _qualified_names(filename: str) -> dict[tuple[str, int], str]:
    """Return the qualified names in a source file, by each function's plain name and first line."""
    with suppress(OSError, SyntaxError, ValueError):
        return dict(_nested_names(compile(Path(filename).read_bytes(), filename, "exec", dont_inherit=True), ""))
    return {}


def _nested_names(outer: CodeType, prefix: str) -> Iterator[tuple[tuple[str, int], str]]:
    for code in outer.co_consts:
        if isinstance(code, CodeType):
            name = prefix + code.co_name
            yield (code.co_name, code.co_firstlineno), name
            is_function = code.co_flags & CO_OPTIMIZED  # otherwise it is a class body
            yield from _nested_names(code, f"{name}.<locals>." if is_function else f"{name}.")


def _module(frame: FrameType | None) -> str:
    return str(frame.f_globals.get("__name__", "")) if frame is not None else ""
