"""Keeps a check's state for each way to a request, and groups these ways by the line that is to blame. Pure.

A *route* is a request's line with the lines of its callers. A *wrapper* is a function that leaves the choice of the
request, or the handling of the reply, to its caller. The blame for a bug goes to a route's first line outside the
wrappers. A *target* is one behaviour of DynamoDB at such a line, with all routes that pass through it.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from trizone.testing.check.model import CALLERS_MAX, CallSite, Deviation, Exchange, Kind, SiteFinding, Trial

POSSIBLE: Final = 0
NEEDLESS_ERROR: Final = 1
WRONG_DATA: Final = 2


class Candidate(NamedTuple):
    """A trial, which is more promising the higher its `score`, or the `reason` why the `exchange` allows none."""

    kind: Kind
    exchange: Exchange
    trial: Trial | None = None
    score: int = 0
    reason: str = ""
    depth: int = 0
    """The position in the request's stack of the line to blame, as far as that is known before a trial."""
    depth_max: int = CALLERS_MAX
    """How far outwards the blame may move, if inner functions turn out to be wrappers."""


class WaitingTrial(NamedTuple):
    """A trial that is still to run. The lowest `rank` runs first. `exchange` is its request in the first run."""

    rank: tuple[int, ...]
    trial: Trial
    exchange: Exchange
    route: CallRoute


@dataclass(eq=False)
class CallRoute:
    """One behaviour on one route, and what has become of it."""

    kind: Kind
    places: tuple[CallSite, ...]
    """The route's lines in the source, innermost first."""
    executed: tuple[CallSite, ...]
    """The same lines in the files that have run, which may be a build's copies."""
    depth: int
    """The position in `places` of the line to blame."""
    depth_max: int
    reason: str = ""
    """Why no trial was proposed."""
    failure: str = ""
    """Why a proposed trial could not be judged."""
    deviation: Deviation = ""
    """How a rerun has differed from the first run, if that has kept a trial from its request or from being judged."""
    exercised: int = 0
    """How many trials have injected their fault."""
    finding: SiteFinding | None = None
    waiting: list[WaitingTrial] = field(default_factory=list)
    is_paused: bool = False
    """Whether further trials wait, because the next undisturbed run is likely to decide."""

    def note(self, finding: SiteFinding) -> None:
        """Keep the finding, unless the route has one that is at least as severe."""
        if self.finding is None or severity(finding) > severity(self.finding):
            self.finding = finding


class SiteTarget(NamedTuple):
    """One behaviour at the line that is to blame on all these routes."""

    kind: Kind
    site: CallSite
    routes: list[CallRoute]

    @property
    def exercised(self) -> int:
        """How many trials have injected their fault."""
        return sum(each.exercised for each in self.routes)

    @property
    def reason(self) -> str:
        """Why the target is not exercised, if it is not."""
        if self.waiting:
            return "the check was interrupted"
        reasons = [each.failure for each in self.routes] + [each.reason for each in self.routes]
        return next(filter(None, reasons), "the check was interrupted")

    @property
    def worst(self) -> CallRoute:
        """The route with the most severe finding."""
        return max(self.routes, key=lambda each: severity(each.finding) if each.finding else -1)

    @property
    def finding(self) -> SiteFinding | None:
        """The most severe finding, whose trial names the blamed line as its site."""
        found = self.worst.finding
        return found._replace(trial=replace(found.trial, site=self.site)) if found else None

    @property
    def waiting(self) -> list[WaitingTrial]:
        """The trials that are still to run, best first. A confirmed finding needs no more."""
        if any(each.finding and each.finding.verdict.is_confirmed for each in self.routes):
            return []
        return sorted((each for route in self.routes for each in route.waiting), key=lambda each: each.rank)


def severity(finding: SiteFinding) -> int:
    """Return a number that grows with the finding's harm."""
    if not finding.verdict.is_confirmed:
        return POSSIBLE
    return NEEDLESS_ERROR if finding.verdict.is_needless_error else WRONG_DATA


class CallRoutes:
    """All routes of a check. `original` gives the line in the source for a line of a build's copy."""

    def __init__(self, original: Callable[[CallSite], CallSite]) -> None:
        self.active: list[CallRoute] = []
        """The routes to check. The session removes those that are accepted or not selected."""
        self._original = original
        self._known: dict[tuple[Kind, tuple[CallSite, ...], int], CallRoute] = {}

    def route_of(self, candidate: Candidate) -> CallRoute:
        """Return the candidate's route, and add it if it is new."""
        exchange = candidate.exchange
        executed = (exchange.site or CallSite(), *exchange.caller_sites)
        key = (candidate.kind, executed, candidate.depth)
        if key not in self._known:
            places = tuple(map(self._original, executed))
            depth_max = min(candidate.depth_max, len(places) - 1)
            self._known[key] = CallRoute(candidate.kind, places, executed, candidate.depth, depth_max)
            self.active.append(self._known[key])
        return self._known[key]

    def blame_callers(self, route: CallRoute, wrappers: int) -> None:
        """Take the route's innermost functions for wrappers, on all routes that share them."""
        for other in self.active:
            if other.kind != route.kind:
                continue
            for depth in range(other.depth + 1, min(wrappers, other.depth_max) + 1):
                if other.places[:depth] == route.places[:depth]:
                    other.depth = depth


def grouped(routes: Iterable[CallRoute]) -> list[SiteTarget]:
    """Group the routes by their behaviour and blamed line."""
    groups = defaultdict[tuple[Kind, CallSite], list[CallRoute]](list)
    for route in routes:
        groups[route.kind, route.places[route.depth]].append(route)
    return [SiteTarget(kind, site, members) for (kind, site), members in groups.items()]
