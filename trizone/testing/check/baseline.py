"""Reads a baseline, the JSON report of an earlier check, and pairs each of its entries with at most one site.

An entry fits the sites with its kind, operation, file and function, so that edits elsewhere do not bring its finding
back. Its fingerprint, a hash of the call's text, tells such sites apart. Reports of release 0.4.0 have no fingerprints,
and name the request's own line in the file that ran, even if that is a wrapper or a build's copy. If it lies in a
vendored botocore, all requests have passed it, so its entry accepts all those of its kind and operation.

A report also has the version of its rules, and the sites that it has seen. At such a site, a finding that needs newer
rules is *deferred*: it is reported, but does not fail the check. Releases 0.4.0 and 0.5.0 did not list the sites that
passed all their trials, so those count as new. Release 0.6.0 did not see the modules that it took for helpers of tests,
so under its reports their findings are deferred too.

Without a file, an entry names a shape of request. Up to release 0.6.0 it had no terms, and so stands for all sites that
differ only behind their placeholders. A site that such a report has seen may also have one run's name of a table. If
its reruns have missed a site, as under Go's cache of results, a finding there is deferred.

A run may cover only some tests, and no runner says so reliably. A report that replaces the baseline therefore keeps
what the run has not reached, as long as the call is still in the source. Such a site keeps its version of the rules.

A route is the stack of a request: `places` in the source, and the same as `executed`.
"""

from __future__ import annotations

import json
import os
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from trizone.cluster.runtime.text_decoding import decode_text, read_limited
from trizone.testing.check.model import KINDS, CallSite, Kind
from trizone.testing.check.report import KeptSite
from trizone.testing.check.request_shapes import are_alike, may_be_table_of
from trizone.testing.check.rule_versions import (
    FIRST_RULES,
    FOURTH_RULES,
    RULES_VERSION,
    SECOND_RULES,
    THIRD_RULES,
    version_needed,
)
from trizone.testing.check.sources import SourceFiles, is_vendored
from trizone.testing.check.targets import CallRoute, SiteTarget

_TEXTS = ("file", "function", "operation", "table", "expression", "terms", "fingerprint", "test")
_MISSED = "its requests changed in the rerun"
_MISSED_READ = "the lag changed no answer"
"""The reasons that releases up to 0.6.0 gave if a rerun lacked a trial's request. The second has other causes too."""


class _ListedSite(NamedTuple):
    """An entry of a baseline."""

    kind: Kind
    file: str = ""
    line: int = 0
    function: str = ""
    operation: str = ""
    table: str = ""
    expression: str = ""
    terms: str = ""
    fingerprint: str = ""
    test: str = ""
    rules_version: int = RULES_VERSION

    @property
    def site(self) -> CallSite:
        """The entry's line, or else its shape of request."""
        site = CallSite(self.file, self.line, self.function, operation=self.operation)
        return site if self.file else replace(site, table=self.table, expression=self.expression, terms=self.terms)


class _SeenSite(NamedTuple):
    """A site that a baseline's check has seen, whatever it found there."""

    site: CallSite
    fingerprint: str
    rules_version: int


class _EarlierReport(NamedTuple):
    """What a baseline's file says."""

    entries: list[_ListedSite]
    seen: set[_SeenSite]
    rules_version: int
    missed: Sequence[tuple[object, CallSite]] = ()
    """The kinds and shapes of request that an older release's reruns have not repeated."""


class Baseline:
    """The entries that have no site yet. A shallow copy has its own.

    The constructor raises ValueError for a file that is no report.
    """

    def __init__(self, path: Path | None, root: Path, sources: SourceFiles) -> None:
        earlier = _read(path) if path else _EarlierReport([], set(), RULES_VERSION)
        self._entries, self._seen, version, self._missed = earlier
        self._versions = {version, *(each.rules_version for each in self._seen)}
        self._spare: list[_ListedSite] = []  # the entries of equal calls, of which the run has reached only some
        # A file may be relative to the current folder, or to that of the baseline.
        folder = path.parent if path else root
        files = {each.file for each in self._entries} | {each.site.file for each in self._seen}
        self._files = {file: {file, os.path.relpath(folder / file, root)} for file in files}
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
            if sites and (len(entries) >= len(sites) or any(map(_is_merged, entries))):
                self._entries = [each for each in self._entries if each not in entries]
                self._spare = [*self._spare, *self._spare_among(entries, sites)]
                yield from ((kind, site) for site in sorted(sites))

    def _spare_among(self, entries: list[_ListedSite], sites: frozenset[CallSite]) -> list[_ListedSite]:
        """Return the entries that are left when each site takes a near one, and whose text is at another line too."""
        nearest_first = sorted(entries, key=lambda entry: min(abs(site.line - entry.line) for site in sites))
        reached = Counter(map(self._sources.fingerprint, sites))
        left = nearest_first[len(sites) :]
        return [each for each in left if not each.fingerprint or self._copies(each) > reached[each.fingerprint]]

    def likeliest(self, routes: Iterable[CallRoute]) -> list[tuple[Kind, CallSite]]:
        """Give each remaining entry the most similar site on these routes, and return those sites."""
        return list(self._paired(routes).values())

    def unreached(self, routes: Iterable[CallRoute], sites: Sequence[CallSite]) -> list[KeptSite]:
        """Return the entries that these routes do not take, and the seen sites that are not among today's `sites`."""
        taken = self._paired(routes)
        functions = {replace(each, line=0) for each in sites}
        left = (each for number, each in enumerate(self._entries) if number not in taken)
        entries = [*self._spare, *(each for each in left if self._is_elsewhere(each, functions))]
        kept = [KeptSite(each.kind, each.site, each.fingerprint, each.rules_version) for each in entries]
        known = self._known(sites).values()
        reached = Counter((replace(each.site, line=0), each.fingerprint) for each in known)
        unseen = []
        for each in sorted(self._seen.difference(known)):
            if _is_merged(each) and any(_has_become(each.site, site) for site in sites):
                continue
            twins = reached[replace(each.site, line=0), each.fingerprint]
            if not twins or self._copies(each) > twins:
                unseen.append(each)
        return kept + [KeptSite(None, *each) for each in unseen if self._is_elsewhere(each, functions)]

    def _is_elsewhere(self, earlier: _ListedSite | _SeenSite, functions: set[CallSite]) -> bool:
        """Return whether another test may still reach this call. `functions` has today's sites without their lines."""
        if not earlier.site.file or self._copies(earlier):
            return True
        # The call's text has changed or is unknown, so its function must identify it.
        places = [replace(earlier.site, file=file, line=0) for file in self._files[earlier.site.file]]
        return functions.isdisjoint(places) and any(map(self._sources.may_call, places))

    def _copies(self, earlier: _ListedSite | _SeenSite) -> int:
        """Count the lines of its file that have the call's text."""
        if not earlier.fingerprint:
            return 0
        return max(self._sources.fingerprints(file)[earlier.fingerprint] for file in self._files[earlier.site.file])

    def _paired(self, routes: Iterable[CallRoute]) -> dict[int, tuple[Kind, CallSite]]:
        """Return the most similar site by the position of each remaining entry that gets one."""
        pairs = []
        for route in routes:
            for number, entry in enumerate(self._entries):
                pairs += [(_distance(entry, route, site), number, site) for site in self._fitting(entry, route)]
        taken: dict[int, tuple[Kind, CallSite]] = {}
        for _, number, site in sorted(pairs):
            accepted = (self._entries[number].kind, site)
            if number not in taken and accepted not in taken.values():
                taken[number] = accepted
        return taken

    def deferred(
        self, targets: Sequence[SiteTarget], sites: Sequence[CallSite], is_guessed_helper: Callable[[str], bool]
    ) -> set[tuple[Kind, CallSite]]:
        """Return the targets whose confirmed findings the baseline's rules could not make. `sites` are today's."""
        if min(self._versions) >= RULES_VERSION:
            return set()
        known = self._known(sites)
        routes = (route for target in targets for route in target.routes if route.finding)
        unseen = self._unseen_places(routes, is_guessed_helper)
        return {(each.kind, each.site) for each in targets if self._is_deferred(each, known, unseen)}

    def _unseen_places(self, routes: Iterable[CallRoute], is_guessed_helper: Callable[[str], bool]) -> set[CallSite]:
        """Return the routes' lines in modules that release 0.6.0 has left out of this baseline."""
        if THIRD_RULES not in self._versions:
            return set()
        newer = (each for each in self._seen if each.rules_version >= THIRD_RULES)
        checked = {file for each in newer for file in self._files[each.site.file]}
        pairs = (pair for route in routes for pair in zip(route.places, route.executed, strict=True))
        unlisted = ((place, executed) for place, executed in pairs if place.file and place.file not in checked)
        return {place for place, executed in unlisted if is_guessed_helper(executed.file)}

    def _is_deferred(self, target: SiteTarget, known: dict[CallSite, _SeenSite], unseen: set[CallSite]) -> bool:
        confirmed = {each: each.finding for each in target.routes if each.finding and each.finding.verdict.is_confirmed}
        if any(kind == target.kind and _has_become(site, target.site) for kind, site in self._missed):
            return bool(confirmed)
        for route, finding in confirmed.items():
            if not unseen.isdisjoint(route.places[: route.depth + 1]):
                continue
            # The first rules named the request's own line, even in a wrapper.
            own, blamed = (known[each].rules_version if each in known else 0 for each in (route.places[0], target.site))
            if own != FIRST_RULES and blamed <= FIRST_RULES:
                return False
            # A caller that counted as a test now joins the requests that it leads to into one call of the application.
            needed = version_needed(finding) if unseen.isdisjoint(route.places) else FOURTH_RULES
            if needed <= (blamed if blamed > FIRST_RULES else own):
                return False
        return bool(confirmed)

    def _known(self, sites: Sequence[CallSite]) -> dict[CallSite, _SeenSite]:
        """Pair the sites with those that the baseline has seen with the same text. Each stands for the nearest."""
        alike = defaultdict[CallSite, list[CallSite]](list)
        for site in sites:
            alike[replace(site, line=0)].append(site)
        pairs = []
        for seen in self._seen:
            for file in self._files[seen.site.file]:
                earlier = self._sources.original(replace(seen.site, file=file))
                for site in alike[replace(earlier, line=0)]:
                    if seen.fingerprint in ("", self._sources.fingerprint(site)):
                        pairs.append((abs(site.line - earlier.line), seen, site))
        paired: set[_SeenSite] = set()
        known: dict[CallSite, _SeenSite] = {}
        for _, seen, site in sorted(pairs):
            if seen not in paired and site not in known:
                paired.add(seen)
                known[site] = seen
        merged = sorted(filter(_is_merged, self._seen))
        older = {site: seen for seen in merged for site in sites if _has_become(seen.site, site)}
        return older | known

    def _fitting(self, entry: _ListedSite, route: CallRoute) -> Iterator[CallSite]:
        """Yield the route's places that the entry may mean."""
        request = route.places[0]
        if (entry.kind, entry.operation) != (route.kind, request.operation):
            return
        if not entry.file:
            if not request.file and _is_same_shape(entry, request):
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


def _is_merged(earlier: _ListedSite | _SeenSite) -> bool:
    """Return whether this is a shape of request from a release that did not look behind placeholders."""
    return not earlier.site.file and earlier.rules_version < FOURTH_RULES


def _has_become(merged: CallSite, site: CallSite) -> bool:
    """Return whether such a release may have known today's site as the `merged` one."""
    if site.is_learned:
        return merged.operation == site.operation and may_be_table_of(site, merged.table)
    return merged == site.merged


def _is_same_shape(entry: _ListedSite, request: CallSite) -> bool:
    """Return whether an entry without a file means the request. The terms count, since their order may vary."""
    if _is_merged(entry):
        return entry.site == request.merged
    return are_alike(entry.table, request.table) and are_alike(entry.terms, request.terms)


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
    if not entry.file:
        return site != entry.site, False, 0
    if not entry.test:  # an accepted site has no details
        return False, False, lines
    return route.finding.exchange.expression != entry.expression, route.finding.test != entry.test, lines


def _read(path: Path) -> _EarlierReport:
    try:
        report = json.loads(decode_text(read_limited(path)))
        return _EarlierReport(_entries_of(report), set(_seen_in(report)), _rules_version_of(report), _missed_in(report))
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
            listed = _ListedSite(entry["kind"], line=line if isinstance(line, int) else 0, **texts)
            sites.append(listed._replace(rules_version=_version_at(entry, _rules_version_of(report))))
    return sites


def _rules_version_of(report: dict[str, Any]) -> int:
    """Return the version of a report's rules. Of the two releases that named none, only 0.5.0 wrote `complete`."""
    version = report.get("rules_version", SECOND_RULES if "complete" in report else FIRST_RULES)
    if type(version) is not int or version < FIRST_RULES:
        raise ValueError("its rules_version is not a positive whole number")
    return version


def _version_at(entry: dict[str, Any], report_version: int) -> int:
    """Return the version of the rules that have checked a site. It has its own if it was kept from an older report."""
    version = entry.get("rules_version")
    return version if type(version) is int and version >= FIRST_RULES else report_version


def _seen_in(report: dict[str, Any]) -> Iterator[_SeenSite]:
    """Yield the sites of all of a report's lists. Malformed ones are skipped, since earlier releases ignored them."""
    version = _rules_version_of(report)
    for name in ("sites", "findings", "accepted", "not_exercised"):
        entries = report.get(name)
        if isinstance(entries, list):
            yield from (_seen_site(each, version) for each in entries if isinstance(each, dict))


def _missed_in(report: dict[str, Any]) -> list[tuple[object, CallSite]]:
    listed = report.get("not_exercised")
    entries = [each for each in listed if isinstance(each, dict)] if isinstance(listed, list) else []
    if not any(each.get("reason") == _MISSED for each in entries):
        return []
    missed = (each for each in entries if each.get("reason") in (_MISSED, _MISSED_READ))
    sites = ((each.get("kind"), _seen_site(each, _rules_version_of(report))) for each in missed)
    return [(kind, seen.site) for kind, seen in sites if _is_merged(seen)]


def _seen_site(entry: dict[str, Any], report_version: int) -> _SeenSite:
    texts = {member: str(entry.get(member) or "") for member in _TEXTS}
    line = entry["line"] if isinstance(entry.get("line"), int) else 0
    site = CallSite(texts["file"], line, texts["function"], operation=texts["operation"])
    if not site.file:
        site = replace(site, table=texts["table"], expression=texts["expression"], terms=texts["terms"])
    return _SeenSite(site, texts["fingerprint"], _version_at(entry, report_version))
