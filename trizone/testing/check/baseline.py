"""Reads a baseline, the JSON report of an earlier check, and pairs each of its entries with at most one site.

An entry fits the sites with its kind, operation, file and function, so that edits elsewhere do not bring its finding
back. Its fingerprint, a hash of the call's text, tells such sites apart. Reports of release 0.4.0 have no fingerprints,
and name the request's own line in the file that ran, even if that is a wrapper or a build's copy. If it lies in a
vendored botocore, all requests have passed it, so its entry accepts all those of its kind and operation.

A route is the stack of a request: `places` in the source, and the same as `executed`.
"""

from __future__ import annotations

import json
import os
from collections import defaultdict
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from trizone.cluster.runtime.text_decoding import decode_text, read_limited
from trizone.testing.check.model import KINDS, CallSite, Kind
from trizone.testing.check.sources import SourceFiles, is_vendored
from trizone.testing.check.targets import CallRoute

_TEXTS = ("file", "function", "operation", "table", "expression", "fingerprint", "test")


class _ListedSite(NamedTuple):
    """An entry of a baseline."""

    kind: Kind
    file: str = ""
    line: int = 0
    function: str = ""
    operation: str = ""
    table: str = ""
    expression: str = ""
    fingerprint: str = ""
    test: str = ""


class Baseline:
    """The entries that have no site yet. The constructor raises ValueError for a file that is no report."""

    def __init__(self, path: Path | None, root: Path, sources: SourceFiles) -> None:
        self._entries = _read_entries(path) if path else []
        # A file may be relative to the current folder, or to that of the baseline.
        folder = path.parent if path else root
        self._files = {each.file: {each.file, os.path.relpath(folder / each.file, root)} for each in self._entries}
        self._sources = sources
        self._in_libraries = {
            (each.kind, each.operation)
            for each in self._entries
            if any(is_vendored(root / file, root) for file in self._files[each.file])
        }

    def take_certain(self, routes: list[CallRoute]) -> Iterator[tuple[Kind, CallSite]]:
        """Yield the sites that are accepted before any trial, because there are as many entries as sites that fit."""
        for route in routes:
            if (route.kind, route.places[0].operation) in self._in_libraries:
                yield route.kind, route.places[0]
        competing = defaultdict[tuple[Kind, frozenset[CallSite]], list[_ListedSite]](list)
        for entry in self._entries:
            sites = frozenset(site for route in routes for site in self._fitting(entry, route))
            competing[entry.kind, sites].append(entry)
        for (kind, sites), entries in competing.items():
            if sites and len(entries) >= len(sites):
                self._entries = [each for each in self._entries if each not in entries]
                yield from ((kind, site) for site in sorted(sites))

    def likeliest(self, routes: Iterable[CallRoute]) -> list[tuple[Kind, CallSite]]:
        """Give each remaining entry the most similar site on these routes, and return those sites."""
        pairs = []
        for route in routes:
            for number, entry in enumerate(self._entries):
                pairs += [(_distance(entry, route, site), number, site) for site in self._fitting(entry, route)]
        taken: dict[int, tuple[Kind, CallSite]] = {}
        for _, number, site in sorted(pairs):
            accepted = (self._entries[number].kind, site)
            if number not in taken and accepted not in taken.values():
                taken[number] = accepted
        return list(taken.values())

    def _fitting(self, entry: _ListedSite, route: CallRoute) -> Iterator[CallSite]:
        """Yield the route's places that the entry may mean."""
        request = route.places[0]
        if (entry.kind, entry.operation) != (route.kind, request.operation):
            return
        if not entry.file:
            if not request.file and (entry.table, entry.expression) == (request.table, request.expression):
                yield request
            return
        files = self._files[entry.file]
        places = route.places if _may_name_caller(entry, route) else route.places[:1]
        for depth, (place, executed) in enumerate(zip(places, route.executed, strict=False)):
            if place.function != entry.function or files.isdisjoint((place.file, executed.file)):
                continue
            has_text = entry.fingerprint in ("", self._sources.fingerprint(place))
            if has_text or (depth <= route.depth and self._may_be_edited(entry, place)):
                yield place

    def _may_be_edited(self, entry: _ListedSite, place: CallSite) -> bool:
        """Return whether the entry's text has left the file, so that its function's name must identify the call."""
        is_named = bool(entry.function) and not entry.function.endswith(">")
        return is_named and entry.fingerprint not in self._sources.fingerprints(place.file)


def _may_name_caller(entry: _ListedSite, route: CallRoute) -> bool:
    """Return whether the entry may mean a caller of the request's line.

    Release 0.4.0 named one only in JavaScript, where a function that returned a mapper's promise had left the stack.
    """
    if entry.fingerprint or entry.kind == "race":
        return True
    if entry.file.endswith(".py") or route.finding is None:
        return False
    return not entry.test or entry.expression == route.finding.exchange.expression


def _distance(entry: _ListedSite, route: CallRoute, site: CallSite) -> tuple[bool, bool, int]:
    """Return how unlike a site and an entry are: by expression, then by test, and then by line."""
    lines = abs(site.line - entry.line)
    if route.finding is None:  # a comment accepts it, so it takes an entry only if that names its very line
        return lines > 0 or bool(entry.test), lines > 0, lines
    trial, exchange, _, _ = route.finding
    if not entry.test:  # an accepted site has no details
        return False, False, lines
    return exchange.expression != entry.expression, (trial.test or exchange.origin.test) != entry.test, lines


def _read_entries(path: Path) -> list[_ListedSite]:
    try:
        return _entries_of(json.loads(decode_text(read_limited(path))))
    except OSError as error:
        raise ValueError(f"The baseline {path} cannot be read: {error.strerror}.") from None
    except (ValueError, RecursionError) as error:
        raise ValueError(f"The baseline {path} is not the JSON report of a check: {error}.") from None


def _entries_of(report: object) -> list[_ListedSite]:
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
            texts: dict[str, Any] = {member: entry[member] for member in _TEXTS if entry.get(member) is not None}
            if wrong := [member for member, value in texts.items() if not isinstance(value, str)]:
                raise ValueError(f"the {wrong[0]} of an entry of {name!r} is not a string")
            line = entry.get("line")
            sites.append(_ListedSite(entry["kind"], line=line if isinstance(line, int) else 0, **texts))
    return sites
