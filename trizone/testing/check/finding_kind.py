"""Defines what each module in `kinds/` provides. Pure."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from trizone.testing.check.case import Case
from trizone.testing.check.model import CALLERS_MAX, Exchange, Kind, Origin, SiteVerdict
from trizone.testing.check.targets import CallRoute

GUARD: Final = (
    "Change only what you mean to, with an update expression, and put what you rely on into its condition. Send a "
    "counter's update as a transaction, so that the SDK's retry counts once."
)
UNIQUE: Final = "For a unique value, put an item with that key and attribute_not_exists in the same transaction."
"""Advice that several kinds share."""


class FaultOffer(NamedTuple):
    """A `fault` that could be injected into a request, with its `score`. Without a fault, `reason` says why."""

    kind: Kind
    fault: str = ""
    score: int = 0
    reason: str = ""


class FindingAdvice(NamedTuple):
    """When a behaviour occurs on AWS, and the usual fix."""

    on_aws: str
    fix: str


class FindingKind(NamedTuple):
    """The rules for one behaviour of DynamoDB."""

    judge: Callable[[Case], SiteVerdict | None]
    advice: Mapping[str, FindingAdvice]
    """By the kind's name, and by the narrower names in `SiteVerdict.advice`."""
    offers: Callable[[Exchange, list[Exchange]], Iterable[FaultOffer]] = lambda _exchange, _rest: ()
    """Gives the faults for a request, from that and the later requests of its call."""
    wrappers: Callable[[Origin], int] = lambda origin: origin.forwarders
    """Counts the functions, from the request's own outwards, that cannot have such a bug."""
    depth_max: Callable[[Origin], int] = lambda _origin: CALLERS_MAX
    """Says how far outwards the blame may move."""
    move_blame: Callable[[Sequence[CallRoute]], None] = lambda _routes: None
    """Adjusts the blame on all routes of this kind, before any trial."""
