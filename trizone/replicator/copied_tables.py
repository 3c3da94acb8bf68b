"""Ends the wait of a restored region's tables: when another region has checked them, or when an operator says so.

`cluster/catalog/copied_files.py` explains the records. A table that fails the check waits on for its refill.
"""

import logging
from collections.abc import Container

from trizone.cluster.catalog.copied_files import COPIED_TABLES, is_copied
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.link_states import with_loss_accepted
from trizone.dynamo.regions import receiving_regions
from trizone.dynamo.table import Table
from trizone.replicator.attesting import RegionAttester
from trizone.replicator.catalog import RegionCatalog, change_table

_log = logging.getLogger(__name__)


class CopiedTables:
    """`answering` has the regions whose last exchange succeeded."""

    def __init__(self, catalog: RegionCatalog, attester: RegionAttester, answering: Container[str]) -> None:
        self._catalog = catalog
        self._attester = attester
        self._answering = answering

    async def round(self) -> None:
        """Release each copied table whose partitions have all passed their roll calls with one other region."""
        if COPIED_TABLES.name not in self._catalog.topology.records:
            return
        for table in self._catalog.global_tables():
            try:
                if is_copied(self._catalog.topology.records, table.id) and await self._is_confirmed(table):
                    await self._release(table)
            except ApiError as error:
                _log.debug("table %s is not confirmed yet: %s", table.name, error.message)

    async def accept_loss(self) -> regions_pb2.AcceptLossReply:
        """Let all tables serve that wait for another region or for their refill."""
        reply = regions_pb2.AcceptLossReply()
        await self._catalog.refresh()
        try:
            for table in self._catalog.global_tables():
                if is_copied(self._catalog.topology.records, table.id) or with_loss_accepted(table) != table:
                    await change_table(self._catalog, table.name, with_loss_accepted)
                    await self._release(table)
                    _log.warning("an operator lets table %s build on items that may be old", table.name)
                    reply.tables.append(table.name)
        except ApiError as error:
            reply.error = error.message
        return reply

    async def _is_confirmed(self, table: Table) -> bool:
        for entry in receiving_regions(table):
            if entry.region in self._answering and await self._attester.has_passed(table, entry):
                return True
        return False

    async def _release(self, table: Table) -> None:
        await self._catalog.changes.change_record(COPIED_TABLES, str(table.id), lambda _: None)
