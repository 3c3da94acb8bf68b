"""Cuts a search's results into pages of equal length, with bounded work for each.

A *search* is a Query, Scan or PartiQL SELECT. With a filter, a response may hold any number of items. A page may
therefore take several requests, or end within a response; the next page then repeats that request and skips the items
already shown.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final

from trizone.console.model.actions import ApiAction, Json
from trizone.dynamo.values import Item

PAGE_ITEMS: Final = 25
FILTERED_LIMIT: Final = 1_000
PAGE_REQUESTS_MAX: Final = 50
type Send = Callable[[ApiAction], Json]


@dataclass(frozen=True)
class PageStart:
    """Where a page begins.

    `members` has the request's ExclusiveStartKey or NextToken, and `skip` counts the items of its response that belong
    to earlier pages.
    """

    members: Json = field(default_factory=dict)
    skip: int = 0


@dataclass
class ResultPage:
    """One page. `following` is None on the last; any other is short only if it took `PAGE_REQUESTS_MAX` requests."""

    following: PageStart | None
    items: list[Item] = field(default_factory=list)
    scanned: int = 0
    units: float = 0.0


def read_page(send: Send, action: ApiAction, start: PageStart) -> ResultPage:
    """The page that begins at `start`."""
    filtered = "FilterExpression" in action.request or "where" in action.request.get("Statement", "").lower()
    request = action.request | {"Limit": FILTERED_LIMIT if filtered else PAGE_ITEMS, "ReturnConsumedCapacity": "TOTAL"}
    page = ResultPage(start)
    for _ in range(PAGE_REQUESTS_MAX):
        at, room = page.following, PAGE_ITEMS - len(page.items)
        if at is None or not room:
            break
        response = send(ApiAction(action.operation, request | at.members))
        end = at.skip + room
        page.items += response["Items"][at.skip : end]
        page.scanned += response.get("ScannedCount", 0)
        page.units += response.get("ConsumedCapacity", {}).get("CapacityUnits", 0)
        page.following = PageStart(at.members, end) if len(response["Items"]) > end else _after(response)
    return page


def all_items(send: Send, action: ApiAction) -> Iterator[Item]:
    """Every result of a search."""
    start: PageStart | None = PageStart()
    while start is not None:
        response = send(ApiAction(action.operation, action.request | start.members))
        yield from response["Items"]
        start = _after(response)


def _after(response: Json) -> PageStart | None:
    """Return where the search continues, or None at its end. Only Query and Scan responses have a Count."""
    if token := response.get("NextToken"):
        return PageStart({"NextToken": token})
    if "Count" in response and (key := response.get("LastEvaluatedKey")):  # PartiQL continues only by its token
        return PageStart({"ExclusiveStartKey": key})
    return None
