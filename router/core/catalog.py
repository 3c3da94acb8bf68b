"""The router's copy of the catalog, in which requests find their tables by name or ARN.

A table is *locked* while its encryption key cannot be used. *Faults* are failures that a user injects to test an
application (`router/faults/`); two of them change what a lookup finds.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from types import MappingProxyType

from trizone.api.table_names import table_name
from trizone.cluster.clients.catalog import CatalogClient
from trizone.cluster.encryption.key_states import AWS_KEY, DISABLED, kms_error_text
from trizone.cluster.requests.call import TableLockedError
from trizone.dynamo.errors import resource_not_found
from trizone.dynamo.table import KeyRefusal, Table

_UNUSABLE = ("CREATING", "DELETING")


class RouterCatalog(CatalogClient):
    """Tables, partitions and nodes as this router knows them."""

    regions: tuple[str, ...] = ()
    """Where global tables may have replicas."""
    disabled_keys: Mapping[str | None, float] = MappingProxyType({})
    """When the fault key-disabled began, by table name; None stands for all tables."""
    creating: Container[str] = ()
    """The TableIds of the tables that the fault slow-table keeps CREATING."""

    def find(self, name: str) -> Table | None:
        """Return the table of this name or ARN, or None if it is missing, or being created, loaded or deleted."""
        table = self._topology.table_named(table_name(name))
        if table is None or table.status in _UNUSABLE or table.loading or table.table_id in self.creating:
            return None
        return table

    def table(self, name: str) -> Table:
        """Return the table of this name or ARN. Raises ApiError if `find` finds none, or if it is locked."""
        table = self.find(name)
        if table is None:
            raise resource_not_found()
        return self.check_key(table)

    def key_refusal(self, table: Table) -> KeyRefusal | None:
        """Return why the table is locked, by its key service or by a fault; None if it is not."""
        # A real refusal takes precedence over a fault. Faults spare nameless tables, such as internal ones.
        if table.key_refusal or not self.disabled_keys or not table.name:
            return table.key_refusal
        since = self.disabled_keys.get(table.name, self.disabled_keys.get(None))
        if since is None:
            return None
        key = table.sse_key or (table.encryption.master if table.encryption else AWS_KEY)
        return KeyRefusal(since, kms_error_text(DISABLED, f"{key} is disabled."))

    def check_key(self, table: Table) -> Table:
        """Return the table, or raise TableLockedError if it is locked."""
        if not (table.key_refusal or self.disabled_keys):
            return table
        if refusal := self.key_refusal(table):
            if table.key_refusal and self.watching:  # no node is asked, so none would show that the watch has stalled
                self._refresh_soon()
            raise TableLockedError(refusal.message)
        return table
