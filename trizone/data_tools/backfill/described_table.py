"""Describes the table of a backfill, and stops the backfill if that table is deleted and created again.

Requests identify a table only by its name, so the table is described again at short intervals.
"""

import threading
import time
from contextlib import suppress
from typing import Any, Final

from trizone.data_tools.backfill.checkpoint import BackfillSubject
from trizone.data_tools.backfill.risks import eventual_regions, replication_risk
from trizone.data_tools.loading.schema import checked_schema, identity_of, is_still_table
from trizone.errors import CommandError
from trizone.toolkit.client.dynamo_client import OUTAGE_FAILURES_MAX
from trizone.toolkit.client.endpoint_client import EndpointClient, EndpointError

TRUST_FACTOR: Final = 10
"""A description is trusted for so many times its latency, so that the checks take a tenth of the time at most."""
TRUST_MIN_S: Final = 0.05
TRUST_MAX_S: Final = 1.0


class TableRecreatedError(CommandError):
    """The name now belongs to another table."""


class DescribedTable:
    """Describes the table, and makes the client verify it before other requests. All methods raise CommandError.

    A write can reach another table only if that one was created, and got an item that fits the write's condition,
    within the time for which a description is trusted.
    """

    def __init__(self, client: EndpointClient, name: str) -> None:
        self._client = client
        self._name = name
        self._region = client.identity()["AWS_REGION"]
        try:
            self.description: dict[str, Any] = client.call("DescribeTable", TableName=name)["Table"]
        except EndpointError as error:
            if error.kind != "ResourceNotFoundException":
                raise
            raise CommandError(f"{client.endpoint} has no table {name} in {self._region}.", 1) from None
        self.schema = checked_schema({"Table": self.description}, f"of {name}").table
        self._lock = threading.Lock()
        self._trusted_until = 0.0
        client.failures_max = OUTAGE_FAILURES_MAX  # only now, so that a wrong endpoint is reported soon
        client.before_attempt = self._before_attempt

    def subject(self, transform: str) -> BackfillSubject:
        """Return what identifies this backfill in a checkpoint, given the fingerprint of its transform."""
        name = self._name.rpartition("/")[2]  # it may be an ARN
        table_id = identity_of(self.description)
        return BackfillSubject(str(self._client.endpoint), self._region, name, table_id, transform)

    def risk(self, has_single_region_writes: bool) -> str:
        """Return why any write could lose one of the application's in another region, or "" if none could."""
        return "" if has_single_region_writes else replication_risk(self._eventual_regions(), self._region)

    def verify(self) -> None:
        """Raise TableRecreatedError if the name now belongs to another table."""
        table = self._client.call("DescribeTable", TableName=self._name)["Table"]
        if not is_still_table(table, identity_of(self.description)):
            sentence = f"The table {self._name} was deleted and created again meanwhile, so the command has stopped."
            raise TableRecreatedError(sentence, 1)

    def _eventual_regions(self) -> set[str]:
        """Return the regions in which the table has eventually consistent replicas.

        A global table of version 2017.11.29 has a stream, and may show its replicas only in DescribeGlobalTable.
        """
        table = self.description
        if not table.get("Replicas") and (table.get("StreamSpecification") or {}).get("StreamEnabled"):
            with suppress(EndpointError):  # it is not a global table, or the user may not ask
                answer = self._client.call("DescribeGlobalTable", GlobalTableName=self._name.rpartition("/")[2])
                regions = eventual_regions(answer.get("GlobalTableDescription") or {})
                if self._region in regions:
                    return regions
        return eventual_regions(table)

    def _before_attempt(self, operation: str) -> None:
        """Verify the table before a request, unless the last description is still trusted."""
        if operation == "DescribeTable":
            return
        with self._lock:
            began = time.monotonic()
            if began >= self._trusted_until:
                self.verify()
                now = time.monotonic()
                self._trusted_until = now + min(TRUST_MAX_S, max(TRUST_MIN_S, TRUST_FACTOR * (now - began)))
