"""Reads the source tables of `trizone table copy` from any DynamoDB endpoint, within a limit on read units.

A table is described as in a *schema file*: by the merged responses on its schema, its time to live and its tags.
"""

import math
import time
from collections.abc import Callable, Iterator
from copy import deepcopy
from http.client import HTTPConnection, HTTPResponse
from typing import Any, Final

from trizone.data_tools.loading.schema import is_still_table
from trizone.dynamo.backoff import Backoff
from trizone.errors import CommandError
from trizone.toolkit.client.dynamo_client import OUTAGE_FAILURES_MAX
from trizone.toolkit.client.endpoint_client import EndpointClient, EndpointError
from trizone.toolkit.client.identity import Identity
from trizone.toolkit.client.paced_scan import SharedBucket, paced_pages
from trizone.toolkit.client.target import Endpoint
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent

READS: Final = ("ListTables", "DescribeTable", "DescribeTimeToLive", "ListTagsOfResource", "Scan")
IDENTITY_INTERVAL_S: Final = 1.0
"""A scan does not check its table after every page, because some emulators count the items for each description."""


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
        self._now = now
        self._bucket = SharedBucket(read_units, sleep, now) if read_units else None
        self._lacking: set[str] = set()  # the operations that the source does not implement
        self.has_withheld = False
        """Whether the source has refused to show a table's tags or time to live, although it has such things."""

    def names(self) -> list[str]:
        """Return the names of all tables."""
        return list(self.listed("ListTables", "TableNames", "TableName"))

    def describe(self, name: str) -> dict[str, Any]:
        """Return the content of a schema file, without the parts that the source lacks or refuses."""
        backoff = Backoff(0.05, 5.0)
        table = self._table(name)
        while table.get("TableStatus") == "CREATING":
            self._on_progress(ProgressEvent("status", f"Waiting until the source has created {name}"))
            self.pause(backoff.next())
            table = self._table(name)
        ttl_pages = self._optional("DescribeTimeToLive", "time to live", name, {"TableName": name})
        tags = self._optional("ListTagsOfResource", "tags", name, {"ResourceArn": table.get("TableArn", name)})
        return {
            "Table": table,
            "TimeToLiveDescription": (ttl_pages and ttl_pages[0].get("TimeToLiveDescription")) or {},
            "Tags": [tag for page in tags for tag in page.get("Tags") or ()],
        }

    def item_pages(self, name: str, identity: str, after: dict[str, Any] | None = None) -> Iterator[dict[str, Any]]:
        """Yield the pages of a table that follow the key `after`. Raises CommandError if it is recreated."""
        request: dict[str, Any] = {"TableName": name}
        if after:
            request["ExclusiveStartKey"] = after
        checked = -math.inf
        for page in paced_pages(self, request, self._bucket):
            if self._now() - checked >= IDENTITY_INTERVAL_S or not page.get("LastEvaluatedKey"):
                if not is_still_table(self._table(name), identity):
                    raise CommandError(f"The table {name} at {self.endpoint} was recreated during the copy.", code=1)
                checked = self._now()
            yield page

    def _table(self, name: str) -> dict[str, Any]:
        return dict(self.call("DescribeTable", {"TableName": name})["Table"])

    def _exchange(self, connection: HTTPConnection, *request: Any, **options: Any) -> tuple[HTTPResponse, bytes]:
        """Send one request. Once a connection has succeeded, allow enough retries to outlast an outage."""
        if connection.sock is None:
            connection.connect()
        self.failures_max = OUTAGE_FAILURES_MAX  # only now, so that a wrong address is reported soon
        return super()._exchange(connection, *request, **options)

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
            elif error.kind.startswith("AccessDenied"):
                self.has_withheld = True
            self._on_progress(ProgressEvent("warning", f"The {what} of {name} cannot be copied. {error}"))
            return []


def settled(described: dict[str, Any]) -> dict[str, Any]:
    """Return the content of a schema file without the signs of changes under way, which CreateTable would refuse.

    These are indexes that are being deleted, and the units of 0 that a table or index may show in a change of its
    billing mode. The table then stays on demand, and the index gets the table's units.
    """
    table = deepcopy(described["Table"])
    for member in ("GlobalSecondaryIndexes", "VectorIndexes"):
        table[member] = [each for each in table.get(member) or () if each.get("IndexStatus") != "DELETING"]
    for owner in (table, *table["GlobalSecondaryIndexes"]):
        if not owner.get("ProvisionedThroughput", {}).get("ReadCapacityUnits"):
            owner["ProvisionedThroughput"] = table.get("ProvisionedThroughput", {})
    if not table["ProvisionedThroughput"].get("ReadCapacityUnits"):
        table["BillingModeSummary"] = {"BillingMode": "PAY_PER_REQUEST"}
    return described | {"Table": table}
