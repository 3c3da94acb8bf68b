"""Adds the routers and replicators that watch auto-admin's leader to the catalog's roster."""

import asyncio
from typing import Final

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.catalog_watches import CatalogWatches
from trizone.autoadmin.executor import Control
from trizone.cluster.catalog.roster import ROSTER, ROSTERS, count_connected, extended
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import Feature
from trizone.cluster.runtime.waiting import wait_at_most

RETRY_S: Final = 10.0
"""Without any event, a change that had to wait or has failed is tried again after this time."""


async def keep_roster(control: Control, adoption: Adoption, watches: CatalogWatches) -> None:
    """Bring the roster up to date after each request of a watcher and each change of the catalog, until cancelled."""

    def grown(topology: Topology) -> dict[str, int] | None:
        """Return the new roster, or None if the stored one lacks nothing or may not be written yet."""
        if not topology.nodes or not topology.enabled(Feature.ROSTER):
            return None
        known = ROSTERS.get(topology.records, ROSTER) or {}
        roster = extended(known, count_connected(watches.routers(), watches.replicators()))
        return None if roster == known else roster

    def with_connected(catalog: Catalog) -> CatalogChange | None:
        roster = grown(catalog.topology)
        return with_records(catalog, ROSTERS, {ROSTER: roster}) if roster else None

    wake = asyncio.Event()
    control.listen(wake.set)
    watches.on_request = wake.set
    while True:
        await wait_at_most(wake, RETRY_S)
        wake.clear()
        if control.serving and not adoption.needed and grown(control.topology):
            await control.attempt(with_connected)
