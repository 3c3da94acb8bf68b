"""Finds the tests that have failed in a rerun of a command, in the JUnit XML that it wrote or in Go's output."""

import os
import re
import stat
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import chain, islice
from pathlib import Path
from typing import IO, Final, NamedTuple
from xml.parsers import expat

import msgspec

from trizone.testing.check.write_journal import UNGUARDED_FOLDERS

LISTED_PATHS_MAX: Final = 200_000
"""Bounds the search for reports, since a repository's top may be a home folder."""
FILE_BYTES_MAX: Final = 32 << 20
"""How much is read of one report."""
BYTES_MAX: Final = 128 << 20
"""How much is read of all reports, and of the output."""
ELEMENTS_MAX: Final = 500_000
"""How many elements are read of all reports."""
TESTS_MAX: Final = 100
TEXT_MAX: Final = 200
_CHUNK_BYTES: Final = 1 << 20
_LINE_BYTES_MAX: Final = 1 << 16
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*m|\x16")
_GO_NAME: Final = r"(?:Test|Example|Fuzz)[^\s(]*"
_GO_RESULT: Final = re.compile(r"--- (FAIL|PASS|SKIP): (\S+) \(|=== (FAIL): \S+ (\S+) \(")  # the second is gotestsum's
_GO_RUNNING: Final = re.compile(r"=== (?:RUN|CONT|NAME) +(\S+)")
_GO_LOG: Final = re.compile(r"\s+(\S+\.go:\d+: .*)")
_GO_CRASH: Final = re.compile(r"(?:panic|fatal error): ")
_GO_CRASHED_TEST: Final = re.compile(rf"\t\t({_GO_NAME}) \(|(?:created by )?[^\s(]+(?:\(\*?\w+\))?\.(Test\w*)[.( ]")
"""Matches a test in the list of a timeout, or in a goroutine's stack."""
_GO_PACKAGE_END: Final = re.compile(r"(FAIL|ok) *\t")


class FailedTest(NamedTuple):
    """A test's name, and the first line of its message, which may be empty."""

    name: str
    message: str


def failed_tests(output: IO[bytes], folders: Iterable[Path], words: Iterable[str], since_ns: int) -> list[FailedTest]:
    """Return the failed tests of a run that began at `since_ns`, by the clock of files.

    Its reports are those in the folders, and those that the command's `words` name.
    """
    output.seek(0)
    if found := in_go_output(_lines(output)):
        return found
    reports = JunitReports()
    named = (word.rpartition("=")[2] for word in words)
    for path in dict.fromkeys(map(os.path.abspath, chain(named, _listed(folders)))):
        if path.endswith(".xml") and _is_written_since(path, since_ns):
            reports.read(path)
    return _innermost(reports.failures)


def failure_text(tests: list[FailedTest]) -> str:
    """Return one line with the first of the tests and its message, and the number of the others."""
    name, message = tests[0]
    others = f" (and {len(tests) - 1} more)" if len(tests) > 1 else ""
    return f"{name}{others}: {message}" if message else f"{name}{others}"


def _innermost(failures: dict[str, str]) -> list[FailedTest]:
    """Return the failures, without Go's tests that have failed only because a subtest has."""
    inner = (name for name in failures if not any(other.startswith(f"{name}/") for other in failures))
    return [FailedTest(name[:TEXT_MAX], failures[name].strip().partition("\n")[0][:TEXT_MAX]) for name in inner]


def _listed(folders: Iterable[Path]) -> Iterator[str]:
    """Yield the XML files below the folders, nearest first. Links to folders are not followed."""
    waiting = deque(dict.fromkeys(map(str, folders)))
    tops = set(waiting)
    room = LISTED_PATHS_MAX
    while waiting and room:
        with suppress(OSError), os.scandir(waiting.popleft()) as listing:
            entries = sorted(islice(listing, room), key=lambda each: each.name)
            room -= len(entries)
            for entry in entries:
                if entry.name.endswith(".xml"):
                    yield entry.path
                elif entry.is_dir(follow_symlinks=False) and entry.name not in UNGUARDED_FOLDERS:
                    waiting.extend({entry.path} - tops)


def _is_written_since(path: str, since_ns: int) -> bool:
    with suppress(OSError):
        status = os.stat(path)
        return stat.S_ISREG(status.st_mode) and min(status.st_mtime_ns, status.st_ctime_ns) >= since_ns
    return False


class JunitReports:
    """Collects the `failures` of reports, as messages by test. A damaged report counts as far as it can be read."""

    def __init__(self) -> None:
        self.failures: dict[str, str] = {}
        self._bytes = 0
        self._elements = 0
        self._is_report = False
        self._case = ""  # the name of the open test case

    def read(self, path: str) -> None:
        """Read a file, unless it turns out to be no report."""
        self._is_report = False
        self._case = ""
        parser = expat.ParserCreate()
        parser.StartElementHandler = self._start
        parser.EndElementHandler = self._end
        parser.StartDoctypeDeclHandler = _refuse_document_type
        with suppress(OSError, ValueError, LookupError, expat.ExpatError), open(path, "rb") as file:
            while self._bytes < BYTES_MAX and file.tell() < FILE_BYTES_MAX and (chunk := file.read(_CHUNK_BYTES)):
                self._bytes += len(chunk)
                parser.Parse(chunk)

    def _start(self, tag: str, attributes: dict[str, str]) -> None:
        self._elements += 1
        self._is_report |= tag in ("testsuite", "testsuites")
        if not self._is_report or self._elements > ELEMENTS_MAX or len(self.failures) >= TESTS_MAX:
            raise ValueError("there is no more to learn from this file")
        if tag == "testcase":
            self._case = ".".join(filter(None, (attributes.get("classname"), attributes.get("name"))))
        elif tag in ("failure", "error") and self._case:
            self.failures.setdefault(self._case, attributes.get("message") or attributes.get("type", ""))

    def _end(self, tag: str) -> None:
        if tag == "testcase":
            self._case = ""


def _refuse_document_type(*_: object) -> None:
    raise ValueError("its entities could expand without end")


class _GoEvent(msgspec.Struct, rename="pascal"):
    """A line of `go test -json`."""

    action: str
    output: str = ""


def _lines(output: IO[bytes]) -> Iterator[str]:
    """Yield the output's lines. Those of `go test -json` are replaced by the text that they carry."""
    for line in iter(partial(output.readline, _LINE_BYTES_MAX), b""):
        if output.tell() > BYTES_MAX:
            return
        text = line.decode(errors="replace")
        if text.startswith("{"):
            with suppress(msgspec.DecodeError, RecursionError):
                text = msgspec.json.decode(text, type=_GoEvent).output
        yield _COLOUR.sub("", text).rstrip()


def in_go_output(lines: Iterable[str]) -> list[FailedTest]:
    """Return the tests that have failed or crashed, each with the last line that it has logged or with its panic."""
    failures: dict[str, str] = {}
    current = ""  # the test whose lines these are
    logged: dict[str, str] = {}  # by test that has not passed yet
    crash = ""  # a panic whose test is still unknown
    for line in lines:
        if result := _GO_RESULT.search(line):
            outcome, current = filter(None, result.groups())
            message = logged.pop(current, "")
            if outcome == "FAIL":
                failures.setdefault(current, message)
        elif running := _GO_RUNNING.match(line):
            current = running[1]
            logged.setdefault(current, "")
        elif log := _GO_LOG.match(line):
            (failures if current in failures else logged)[current] = log[1]
        elif _GO_CRASH.match(line):
            if current in failures and "[recovered" in line:
                panicked = [name for name in failures if f"{name}/".startswith(f"{current}/")]
                failures[max(panicked, key=len)] = line.partition(" [recovered")[0]
            else:
                crash = line
        elif crash and (crashed := _GO_CRASHED_TEST.match(line)):
            failures[crashed[1] or crashed[2]] = crash
            crash = ""
        elif end := _GO_PACKAGE_END.match(line):
            if end[1] == "FAIL" and current and current in logged and not failures:  # it has ended its process
                failures[current] = crash or logged[current]
            current = crash = ""
        if len(failures) >= TESTS_MAX:
            break
    return _innermost(failures)
