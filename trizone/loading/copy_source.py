"""Reads tables from any DynamoDB endpoint, within a limit on read units."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, Final

from trizone.client.endpoint_client import PAGE_ITEMS_MAX, EndpointClient, EndpointError, page_units
from trizone.client.identity import Identity
from trizone.client.target import Endpoint
from trizone.local.progress import warn

READS: Final = ("ListTables", "DescribeTable", "DescribeTimeToLive", "ListTagsOfResource", "Scan")


class CopySource:
    """It sends only `READS`. `read_units` is a limit per second, or 0. The methods raise CommandError."""

    def __init__(
        self,
        endpoint: Endpoint,
        identity: Identity,
        read_units: int,
        now: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        self.endpoint = endpoint
        self.identity = identity
        self.read_units = read_units
        self._now, self._sleep = now, sleep
        self._paid_until = now()
        self._client = EndpointClient(
            endpoint,
            identity,
            READS,
            sleep,
            signing_advice="Choose the credentials with --aws, --from-profile or --from-key.",
            throttling_advice="The copy waits; --read-units lowers its load.",
        )
        self._lacking: set[str] = set()

    def close(self) -> None:
        """Close its connection."""
        self._client.close()

    def names(self) -> list[str]:
        """Of all tables."""
        pages = self._pages("ListTables", "LastEvaluatedTableName", "ExclusiveStartTableName", {})
        return [name for page in pages for name in page["TableNames"]]

    def describe(self, name: str) -> dict[str, Any]:
        """The content of a schema file, without the parts that the source lacks or refuses."""
        table = self._client.call("DescribeTable", {"TableName": name})["Table"]
        lives = self._optional("DescribeTimeToLive", "time to live", name, {"TableName": name})
        tags = self._optional("ListTagsOfResource", "tags", name, {"ResourceArn": table.get("TableArn", name)})
        return {
            "Table": table,
            "TimeToLiveDescription": (lives and lives[0].get("TimeToLiveDescription")) or {},
            "Tags": [tag for page in tags for tag in page.get("Tags") or ()],
        }

    def items(self, name: str) -> Iterator[Any]:
        """One page is in memory at a time. Under a limit, a page costs about one second's units."""
        request = {"TableName": name, "ConsistentRead": True, "ReturnConsumedCapacity": "TOTAL"}
        request["Limit"] = limit = 1 if self.read_units else PAGE_ITEMS_MAX
        self._wait_for_units()
        for page in self._pages("Scan", "LastEvaluatedKey", "ExclusiveStartKey", request):
            if self.read_units:
                units = page_units(page)
                self._paid_until = max(self._paid_until, self._now() - 1) + units / self.read_units
                affordable = int(len(page["Items"]) * self.read_units / units)
                request["Limit"] = limit = max(1, min(affordable, 4 * limit, PAGE_ITEMS_MAX))
            yield from page["Items"]
            if page.get("LastEvaluatedKey"):
                self._wait_for_units()

    def _wait_for_units(self) -> None:
        if (seconds := self._paid_until - self._now()) > 0:
            self._sleep(seconds)

    def _optional(self, operation: str, what: str, name: str, request: dict[str, Any]) -> list[dict[str, Any]]:
        try:
            return [] if operation in self._lacking else list(self._pages(operation, "NextToken", "NextToken", request))
        except EndpointError as error:
            if error.kind == "ServiceUnavailable":
                raise
            if error.kind.startswith(("UnknownOperation", "HttpError", "InternalFailure")):
                self._lacking.add(operation)
                name = "any table"
            warn(f"The {what} of {name} cannot be copied. {error}")
            return []

    def _pages(self, operation: str, last: str, start: str, request: dict[str, Any]) -> Iterator[dict[str, Any]]:
        while True:
            yield (page := self._client.call(operation, request))
            if not page.get(last):
                return
            if page[last] == request.get(start):
                raise EndpointError(f"{self.endpoint} answers {operation} with the same page again and again.")
            request[start] = page[last]
