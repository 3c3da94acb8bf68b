"""Reads tables from any DynamoDB endpoint, within a limit on read units."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, Final

from trizone.client.endpoint_client import EndpointClient, EndpointError
from trizone.client.identity import Identity
from trizone.client.paced_scan import SharedBucket, paced_pages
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
        self._bucket = SharedBucket(read_units, sleep, now) if read_units else None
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
        return list(self._client.listed("ListTables", "TableNames", "TableName"))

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
        for page in paced_pages(self._client, {"TableName": name}, self._bucket):
            yield from page["Items"]

    def _optional(self, operation: str, what: str, name: str, request: dict[str, Any]) -> list[dict[str, Any]]:
        try:
            return [] if operation in self._lacking else list(self._client.pages(operation, "NextToken", request))
        except EndpointError as error:
            if error.kind == "ServiceUnavailable":
                raise
            if error.kind.startswith(("UnknownOperation", "HttpError", "InternalFailure")):
                self._lacking.add(operation)
                name = "any table"
            warn(f"The {what} of {name} cannot be copied. {error}")
            return []
