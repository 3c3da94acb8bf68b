"""The router's copy of the catalog, in which requests find their tables by name or ARN."""

from __future__ import annotations

from trizone.cluster.clients.catalog import CatalogClient
from trizone.dynamo.errors import resource_not_found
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


def table_name(name: str) -> str:
    """The name in a table's name or ARN (arn:aws:dynamodb:REGION:ACCOUNT:table/NAME)."""
    if name.startswith("arn:"):
        return name.partition(":table/")[2].partition("/")[0]
    return name
