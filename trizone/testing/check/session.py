"""Runs one check from its options to its report, for pytest and `trizone run` alike. It reads and writes the files.

A check reruns an application's tests with faults at its DynamoDB call sites. It skips the sites that the user has
accepted, either with a comment in the source or in a baseline, which is the JSON report of an earlier check.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

from trizone.cluster.runtime.text_decoding import decode_text, read_limited
from trizone.testing.check.model import KINDS, CallSite, Kind, Trial
from trizone.testing.check.report import CheckReport, json_form, text_lines
from trizone.testing.check.search import Runner, SiteTarget, TrialSearch
from trizone.toolkit.terminal.text import printable

CALL_LINES_MAX: Final = 50
INTERRUPTED: Final = "The check was interrupted, so these findings are not complete, and no report file was written."
_KIND_OF_FAULT: Final = {"empty-page": "short-page", "stale-reads": "stale-read", "stale-index": "stale-read"}
_COMMENT: Final = re.compile(r"(?:#|//|/\*)\s*trizone:\s*accept\b([\w\s,-]*)")
_SOURCE_SUFFIXES: Final = (".py", ".js", ".cjs", ".mjs", ".ts")


class CheckOptions(NamedTuple):
    """A check's options. `only` has selectors of the form KIND, SITE or KIND@SITE. Sites are relative to `root`."""

    root: Path
    report: Path | None = None
    baseline: Path | None = None
    only: tuple[str, ...] = ()


class _ListedSite(NamedTuple):
    """An entry of a baseline."""

    kind: Kind
    file: str | None = None
    function: str | None = None
    operation: str = ""
    table: str = ""
    expression: str = ""

    def identity(self) -> tuple[str | None, ...]:
        """Return the key by which sites match. It has no line, so edits above a site do not bring its finding back."""
        place = (self.file, self.function or "") if self.file else (self.table, self.expression)
        return self.kind, self.operation, *place


class CheckSession:
    """One check. Give each test's first run to `search.learn`, call `run`, and then `finish`.

    The constructor raises ValueError for an invalid option.
    """

    def __init__(self, options: CheckOptions) -> None:
        self.search = TrialSearch()
        self.options = options
        self._accepted: list[SiteTarget] = []
        self._baseline = _read_baseline(options.baseline, options.root) if options.baseline else set()
        self._warnings: list[str] = []
        self._lines = cache(self._read_lines)
        if options.report is not None and not _is_writable(options.report):
            raise ValueError(f"The report cannot be written to {options.report}; name a file in a folder that exists.")
        if options.report is not None and options.report.suffix in _SOURCE_SUFFIXES:  # the option took a test's path
            raise ValueError(f"The report would replace the source file {options.report}; name a JSON file.")
        if (
            options.only
            and options.baseline
            and options.report
            and options.baseline.resolve() == options.report.resolve()
        ):
            raise ValueError(
                f"A check of only some sites would drop the others from {options.report}; name another file."
            )
        for each in options.only:
            kind = each.partition("@")[0]
            if re.fullmatch("[a-z-]+@.*", each) and kind not in KINDS:
                raise ValueError(f"There is no kind {kind!r}; the kinds are {', '.join(KINDS)}.")

    def run(self, runner: Runner, on_progress: Callable[[int, int], None]) -> None:
        """Check the sites that are selected and not accepted."""
        selected = [each for each in self.search.targets.values() if self._is_selected(each)]
        self._accepted = [each for each in selected if self._is_accepted(each)]
        self.search.targets = {(each.kind, each.site): each for each in selected if each not in self._accepted}
        self.search.run(runner, on_progress)

    def finish(self, command: Callable[[Trial], str]) -> tuple[list[str], bool]:
        """Write the report file. Return the lines to print, and whether the check has failed."""
        covered = {each.site for each in (*self.search.targets.values(), *self._accepted)}
        others = [] if self.options.only else sorted(self.search.sites - covered)
        report = CheckReport(list(self.search.targets.values()), self._accepted, others, self.search.reruns, command)
        lines = list(text_lines(report, lambda site: self._source(site, 0), is_selection=bool(self.options.only)))
        lines += dict.fromkeys(self._warnings)
        if not self.search.is_finished:
            return [*lines, INTERRUPTED], report.confirmed > 0
        if self.options.only and not (report.targets or report.accepted):
            return [f"Error: no call site of these tests matches {' or '.join(map(repr, self.options.only))}."], True
        if self.options.report is not None:
            try:
                self.options.report.write_text(json.dumps(json_form(report), indent=2) + "\n")
            except OSError as error:
                return [*lines, f"Error: {self.options.report} cannot be written: {error.strerror}."], True
        return lines, report.confirmed > 0

    def _is_selected(self, target: SiteTarget) -> bool:
        places = (str(target.site), target.site.file or target.site.table)
        names = {target.kind, *places, *(f"{target.kind}@{place}" for place in places)}
        return not self.options.only or any(each.removeprefix("./") in names for each in self.options.only)

    def _is_accepted(self, target: SiteTarget) -> bool:
        """Return whether a comment or the baseline accepts the target. Warn of unknown kinds in comments."""
        site = target.site
        listed = _ListedSite(target.kind, site.file, site.function, site.operation, site.table, site.expression)
        for comment in self._comments(site):
            kinds = {_KIND_OF_FAULT.get(word, word) for word in comment.replace(",", " ").split()}
            if unknown := kinds.difference(KINDS):
                known = f"the kinds are {', '.join(KINDS)}, and a reason goes in parentheses"
                self._warnings.append(printable(f"Warning: {site} accepts the unknown kind {min(unknown)!r}; {known}."))
            if not kinds or target.kind in kinds:
                return True
        return listed.identity() in self._baseline

    def _comments(self, site: CallSite) -> Iterator[str]:
        """Yield what follows "trizone: accept" alone on the line above the site, or on any line of its call."""
        if above := _COMMENT.match(self._source(site, -1).lstrip()):
            yield above[1]
        open_parentheses = 0
        for below in range(CALL_LINES_MAX):
            line = self._source(site, below)
            if comment := _COMMENT.search(line):
                yield comment[1]
            open_parentheses += line.count("(") - line.count(")")
            if open_parentheses <= 0:
                return

    def _source(self, site: CallSite, offset: int) -> str:
        """Return the source line that is `offset` lines below the site, or "" if there is none."""
        lines = self._lines(site.file) if site.file else []
        number = site.line + offset
        return lines[number - 1] if 0 < number <= len(lines) else ""

    def _read_lines(self, file: str) -> list[str]:
        with suppress(OSError):
            return [line.decode(errors="replace") for line in read_limited(self.options.root / file).splitlines()]
        return []


def _read_baseline(path: Path, root: Path) -> set[tuple[str | None, ...]]:
    """Return the listed sites. Their files may be relative to `root`, or to the folder of the baseline."""
    try:
        listed = _listed_sites(json.loads(decode_text(read_limited(path))))
    except OSError as error:
        raise ValueError(f"The baseline {path} cannot be read: {error.strerror}.") from None
    except (ValueError, RecursionError) as error:
        raise ValueError(f"The baseline {path} is not the JSON report of a check: {error}.") from None
    listed += [each._replace(file=os.path.relpath(path.parent / each.file, root)) for each in listed if each.file]
    return {each.identity() for each in listed}


def _listed_sites(report: object) -> list[_ListedSite]:
    """Return the findings and the accepted sites of a report's JSON. Raises ValueError."""
    if not isinstance(report, dict):
        raise ValueError("it is not an object")
    sites = []
    for name, entries in (("findings", report.get("findings")), ("accepted", report.get("accepted", []))):
        if not isinstance(entries, list):
            raise ValueError(f"it has no list {name!r}")
        for entry in entries:
            if not isinstance(entry, dict) or entry.get("kind") not in KINDS:
                raise ValueError(f"an entry of {name!r} has none of the kinds {', '.join(KINDS)}")
            members = {member: entry[member] for member in _ListedSite._fields if entry.get(member) is not None}
            if wrong := [member for member, value in members.items() if not isinstance(value, str)]:
                raise ValueError(f"the {wrong[0]} of an entry of {name!r} is not a string")
            sites.append(_ListedSite(**members))
    return sites


def _is_writable(file: Path) -> bool:
    return not file.is_dir() and os.access(file if file.exists() else f"{file.parent}/.", os.W_OK)
