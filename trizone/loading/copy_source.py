"""Reads tables from any DynamoDB endpoint, within a limit on read units."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from typing import Any, Final

from trizone.client.endpoint_client import EndpointClient, EndpointError
from trizone.client.identity import Identity
from trizone.client.paced_scan import SharedBucket, paced_pages
from trizone.client.target import Endpoint
from trizone.local.progress import ProgressCallback, ProgressEvent

READS: Final = ("ListTables", "DescribeTable", "DescribeTimeToLive", "ListTagsOfResource", "Scan")


class CopySource(EndpointClient):
    """The client of a copy's source. It sends only `READS`. `read_units` is a limit per second, or 0 for none."""

    def __init__(
        self,
        endpoint: Endpoint,
        identity: Identity,
        read_units: int,
        on_progress: ProgressCallback,
        now: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], None] = time.sleep,
    ) -> None:
        super().__init__(
            endpoint,
            identity,
            READS,
            sleep,
            signing_advice="Choose the credentials with --aws, --from-profile or --from-key.",
            throttling_advice="The copy waits; --read-units lowers its load.",
            on_progress=on_progress,
        )
        self.read_units = read_units
        self._bucket = SharedBucket(read_units, sleep, now) if read_units else None
        self._lacking: set[str] = set()

    def names(self) -> list[str]:
        """Return the names of all tables."""
        return list(self.listed("ListTables", "TableNames", "TableName"))

    def describe(self, name: str) -> dict[str, Any]:
        """Return the content of a schema file, without the parts that the source lacks or refuses."""
        table = self.call("DescribeTable", {"TableName": name})["Table"]
        lives = self._optional("DescribeTimeToLive", "time to live", name, {"TableName": name})
        tags = self._optional("ListTagsOfResource", "tags", name, {"ResourceArn": table.get("TableArn", name)})
        return {
            "Table": table,
            "TimeToLiveDescription": (lives and lives[0].get("TimeToLiveDescription")) or {},
            "Tags": [tag for page in tags for tag in page.get("Tags") or ()],
        }

    def items(self, name: str) -> Iterator[Any]:
        """Yield a table's items. One page is in memory at a time."""
        for page in paced_pages(self, {"TableName": name}, self._bucket):
            yield from page["Items"]

    def _optional(self, operation: str, what: str, name: str, request: dict[str, Any]) -> list[dict[str, Any]]:
        """Return the pages of a call, or warn and return none if the source refuses it."""
        try:
            return [] if operation in self._lacking else list(self.pages(operation, "NextToken", request))
        except EndpointError as error:
            if error.kind == "ServiceUnavailable":
                raise
            if error.kind.startswith(("UnknownOperation", "HttpError", "InternalFailure")):
                self._lacking.add(operation)
                name = "any table"
            self._on_progress(ProgressEvent("warning", f"The {what} of {name} cannot be copied. {error}"))
            return []
