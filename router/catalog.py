"""The router's copy of the catalog, in which requests find their tables by name or ARN."""

from __future__ import annotations

from trizone.cluster.catalog.splits import SPLIT_METHOD
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.clients.admin import NoLeaderError, raise_for_error
from trizone.cluster.clients.catalog import CHANGE_TIMEOUT, CatalogClient
from trizone.cluster.wire import admin_pb2
from trizone.dynamo.errors import resource_not_found, unavailable
from trizone.dynamo.table import Table

_UNUSABLE = ("CREATING", "DELETING")


class RouterCatalog(CatalogClient):
    """Tables, partitions and nodes as this router knows them."""

    regions: tuple[str, ...] = ()
    """Where global tables may have replicas."""

    def find(self, name: str) -> Table | None:
        """The table of this name or ARN that can be read and written; None when there is none, or none yet."""
        table = self._topology.table_named(table_name(name))
        return None if table is None or table.status in _UNUSABLE or table.loading else table

    def table(self, name: str) -> Table:
        """The table of this name or ARN that can be read and written. Raises `ResourceNotFoundException`."""
        table = self.find(name)
        if table is None:
            raise resource_not_found()
        return table

    async def split(self, partition: Partition, job: str) -> None:
        """Order a split at the partition's median, as the job with this id. Raises ApiError."""
        request = admin_pb2.SplitRequest(
            cluster_id=self._cluster_id, job=job, table=partition.table, partition=partition.id
        )
        try:
            raise_for_error(await self._admin.call(SPLIT_METHOD, request, admin_pb2.RecordReply, CHANGE_TIMEOUT))
        except NoLeaderError:
            raise unavailable("No auto-admin answers") from None


def table_name(name: str) -> str:
    """The name in a table's name or ARN (arn:aws:dynamodb:REGION:ACCOUNT:table/NAME)."""
    if name.startswith("arn:"):
        return name.partition(":table/")[2].partition("/")[0]
    return name
