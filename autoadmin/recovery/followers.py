"""Tells what follows a table, such as its archive, jobs and journal, that a recovery sets the table back. Pure."""

from collections.abc import Collection
from typing import Final

from msgspec.structs import replace

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.archive.records import RESTORE, ReadingJob
from trizone.cluster.catalog.jobs import INDEX_JOB, JOBS, Job
from trizone.cluster.catalog.setbacks import SETBACKS, Setback
from trizone.cluster.catalog.topology import CatalogTable, Topology
from trizone.dynamo import link_states
from trizone.dynamo.regions import receiving_regions

_VERSION_BITS: Final = 40


def with_followers(catalog: Catalog, tables: Collection[int], change: CatalogChange, now: float) -> CatalogChange:
    """Add a setback of each of these tables to `change`, and take their jobs from the routers that run them.

    The setbacks of deleted tables are removed on this occasion.
    """
    topology = catalog.topology
    setback = Setback(change.update.epoch << _VERSION_BITS | change.update.version, now)
    setbacks: dict[str, Setback | None] = {str(table): setback for table in tables}
    setbacks |= {key: None for key in SETBACKS.all(topology.records) if int(key) not in topology.tables}
    change = with_records(catalog, SETBACKS, setbacks, change) or change
    jobs = {key: replace(job, owner="", is_set_back=True) for key, job in spoiled_jobs(topology, tables).items()}
    return with_records(catalog, JOBS, jobs, change) or change


def with_broken_links(catalog: Catalog, tables: Collection[int], now: float) -> CatalogChange | None:
    """Have the links of these global tables refilled. No roll call shows that unsent changes were lost."""
    topology, changed = catalog.topology, []
    for table in filter(None, map(topology.live_table, sorted(tables))):
        new = table
        for entry in receiving_regions(table):
            new = link_states.with_link(new, entry, link_states.broken(entry.link, int(now * 1000)))
        if new != table:
            changed.append(CatalogTable(replace(new, schema_version=new.schema_version + 1), topology.version + 1))
    return next_change(catalog, tables=tuple(changed)) if changed else None


def spoiled_jobs(topology: Topology, tables: Collection[int]) -> dict[str, Job]:
    """Return the routers' running jobs that write or scan these tables, by id. An export from the archive does not."""
    return {
        key: job
        for key, job in JOBS.all(topology.records).items()
        if job.running and job.table in tables and job.kind != INDEX_JOB
        if job.kind == RESTORE or job.details(ReadingJob).archived is None
    }
