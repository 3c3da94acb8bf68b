"""A table that a job creates and fills. While it is `loading`, clients see it as CREATING and cannot use it."""

from __future__ import annotations

from msgspec.structs import replace

from trizone.cluster.blocks import store_checks
from trizone.cluster.blocks.loader import BlockLoader
from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.features import Feature
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.table import Table, encode_table
from trizone.router.jobs.run import JobFailedError, JobRun


async def create_table(run: JobRun, definition: Table, *, inherits_key: bool = False) -> Table:
    """The job's table, created on the first call. Auto-admin recognises a repeated creation by its `table_id`."""
    if not run.job.table:
        try:
            created = await run.context.catalog.changes.create_table(definition, inherits_key=inherits_key)
        except ApiError as error:
            if error.type == "ResourceInUseException":
                raise JobFailedError("TableAlreadyExists", "Table already exists") from None
            raise
        run.job = replace(run.job, table=created.id)
        await run.save()
    return run.context.table(run.job.table)


def loads_blocks(run: JobRun) -> bool:
    """Return whether the job fills a new table, in a cluster whose nodes all take blocks."""
    topology = run.context.catalog.topology
    table = topology.live_table(run.job.table)
    return table is not None and bool(table.loading) and topology.enabled(Feature.SORTED_BLOCKS)


async def begin_round(run: JobRun) -> BlockLoader:
    """Return a loader for the job's table whose blocks replace all earlier ones, of any router.

    Its fence is the job's heartbeat, which every save raises. Raises ClaimLostError.
    """

    def loading_table() -> Table:
        table = run.context.table(run.job.table)
        if not table.loading:
            raise unavailable("Another router has finished the job")
        return table

    await run.save()
    return BlockLoader(run.context.executor, loading_table, run.job.heartbeat)


async def verify_table(run: JobRun, size: int) -> None:
    """Have the stores verified that the job has filled with blocks of `size` bytes in all."""
    context = run.context
    if size >= store_checks.CHECKED_BYTES_MIN and loads_blocks(run):
        await store_checks.verify_stores(context.transport, lambda: context.catalog.topology, run.job.table)


async def open_table(run: JobRun, **settings: object) -> None:
    """Make the job's table ACTIVE, if it exists. Its schema version rises, so nodes refuse the job's late writes."""
    catalog = run.context.catalog
    while (record := catalog.topology.tables.get(run.job.table)) is not None and record.table.loading:
        table = replace(record.table, loading="", **settings)
        if table.status != "ACTIVE":
            raise unavailable("The table's partitions have no leaders yet")
        try:
            await catalog.changes.update_table(table.name, encode_table(table), table.schema_version, record.version)
        except Conflict:
            await catalog.refresh()
