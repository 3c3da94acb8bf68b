"""Defines what a check records of a test, and what it concludes. Pure.

A check finds an application's DynamoDB bugs. It records each test as a `RecordedRun` of `Exchange`s. It then runs
`Trial`s, each of which injects a fault at one `CallSite`. A trial that exposes a bug gives a `SiteFinding`.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Final, Literal, NamedTuple, TypeAlias, get_args

Kind: TypeAlias = Literal["unprocessed", "short-page", "lost-reply", "stale-read", "conflict", "duplicate-batch"]
"""A behaviour that DynamoDB shows in production but seldom in tests, and that applications often mishandle."""
KINDS: Final[tuple[Kind, ...]] = get_args(Kind)
REMAINDERS: Final = ("UnprocessedItems", "UnprocessedKeys", "LastEvaluatedKey", "NextToken")
"""The members by which a reply says that work remains."""
PAGE_REPEATS_MAX: Final = 100
"""How often the same first page is cut. A loop that asks for it so often would never end."""
Values: TypeAlias = dict[str, str]
"""A nested value as short texts by path, such as {"address.city": "Oslo"}."""


CALLERS_MAX: Final = 30


class SourceLine(NamedTuple):
    """A line in a function of the application."""

    file: str
    line: int
    function: str


@dataclass(frozen=True)
class Origin:
    """Where a request comes from, as a hook in the tested process sees it. The test's own requests have no `file`."""

    test: str = ""
    file: str = ""
    line: int = 0
    function: str = ""
    call: str = ""
    """The same for all requests of one call from the test into the application."""
    entry: str = ""
    """The application's function that the test has called."""
    request: str = ""
    """Identifies the request in `RecordedRun.looked` and `RecordedRun.endings`."""
    trigger: Literal["", "mapping", "direct"] = ""
    """For a request from a stream's handler, who called the handler: an event source "mapping", or the test itself
    ("direct"). It is "" for other requests."""
    port: int = 0
    """The port of the test's own `Cluster`, if the request is for one."""
    callers: tuple[SourceLine, ...] = ()
    """The application's lines that have led to the request's line, innermost first, and at most `CALLERS_MAX`."""
    forwarders: int = 0
    """How many functions, from the request's own outwards, have got the request's expression from their caller."""
    returners: int = 0
    """How many of them are known to return the whole reply. Under pytest, a trial finds that out instead."""
    is_unknown: bool = False
    """Whether a hook should have named the caller but has not. The request may be the test's or the application's."""


@dataclass(frozen=True, order=True)
class CallSite:
    """A line of the application, or else a shape of request: a table and an expression."""

    file: str = ""
    line: int = 0
    function: str = ""
    table: str = ""
    operation: str = ""
    expression: str = ""

    def __str__(self) -> str:
        return f"{self.file}:{self.line}" if self.file else f"{self.table}:{self.operation}"


@dataclass
class Exchange:
    """A request that reads or writes items, with its reply. `site` is None for the test's own requests."""

    site: CallSite | None
    origin: Origin
    operation: str
    table: str
    expression: str
    digest: str
    """A hash of the request's body without its ClientRequestToken."""
    keys: list[str]
    """The key of each item, as a text. A range of items is given by the prefix that all their keys share."""
    group: Literal["", "batch", "transaction", "page"] = ""
    writes: bool = False
    is_idempotent: bool = False
    """Whether repeating the write cannot change its effect or its reply."""
    lag: Literal["", "stale-reads", "stale-index"] = ""
    """The fault that can make this read stale."""
    limit: int = 0
    is_filtered: bool = False
    start: str = ""
    """The digest of the key from which a page continues."""
    # The rest is known after the reply.
    fault: str = ""
    """The fault that has changed the reply."""
    error: str = ""
    is_condition_failed: bool = False
    rows: int = 0
    """How many items a page has read, before any filter."""
    next: str = ""
    """The digest of the key from which the next page would continue, or "" after the last page."""
    left: list[str] = field(default_factory=list)
    """The keys that a batch has not processed."""
    old_item: str = ""
    """The digest of the old attributes that a write has returned."""
    after: dict[str, Values] = field(default_factory=dict)
    """The written items by key, as they are stored now."""


class Ending(NamedTuple):
    """How a function of the application has ended."""

    has_raised: bool
    result: Values


@dataclass
class RecordedRun:
    """One run of one test. A command whose tests are unknown counts as one test."""

    exchanges: list[Exchange]
    outcome: Literal["passed", "assertion", "crash", "error", "failed", "stopped", "skipped"]
    """A "crash" is an unintended exception such as KeyError, and an "error" any other exception.
    "failed" does not say which."""
    failure: str = ""
    """One line on why the test has not passed."""
    output: str = ""
    seconds: float = 0.0
    looked: dict[str, bool] = field(default_factory=dict)
    """By request: whether the code has read the member of the reply that says what remains."""
    endings: dict[str, list[Ending | None]] = field(default_factory=dict)
    """By request: the application's functions that it came from, outermost first. Only pytest records these."""


@dataclass(frozen=True)
class Trial:
    """A rerun of `test` that injects `fault` into a site's request with the number `occurrence`, counted from 0."""

    test: str
    kind: Kind
    site: CallSite
    fault: str
    occurrence: int
    hidden_write: int = 0
    """For a stale read: the number of the application's write at which the lag begins."""
    repeats: int = 2
    """How often in a row a batch, or its remainder, comes back partly unprocessed."""


class SiteVerdict(NamedTuple):
    """What a trial has shown, in sentences for the report."""

    is_confirmed: bool
    title: str
    dynamodb: str
    """Completes the sentence "DynamoDB ..."."""
    code: str
    """Completes "The code ..."."""
    effect: str
    """Completes "The test ..."."""


class SiteFinding(NamedTuple):
    """A verdict with the trial that repeats it. `exchange` is the disturbed one."""

    trial: Trial
    exchange: Exchange
    verdict: SiteVerdict
    output: str


def exchange_from(members: dict[str, Any]) -> Exchange:
    """Return the exchange that has this form in JSON."""
    site = CallSite(**members["site"]) if members["site"] else None
    callers = tuple(SourceLine(*each) for each in members["origin"]["callers"])
    origin = Origin(**members["origin"] | {"callers": callers})
    return Exchange(**members | {"site": site, "origin": origin})


def at_site(run: RecordedRun, site: CallSite) -> list[Exchange]:
    """Return the exchanges of one site, in order."""
    return [each for each in run.exchanges if each.site == site]


def rest_of_call(exchanges: list[Exchange], position: int) -> list[Exchange]:
    """Return the later exchanges of the same call into the application.

    A request of the test itself ends the call. If calls are unknown (`Origin.call` is ""), return the writes that
    follow, up to the next read.
    """
    call = exchanges[position].origin.call
    rest = []
    for later in range(position + 1, len(exchanges)):
        each = exchanges[later]
        is_in_call = each.origin.call == call if call else each.writes
        if not is_in_call:
            if call and each.site is not None:
                continue  # another thread or task
            break
        rest.append(each)
    return rest
