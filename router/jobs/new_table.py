"""A table that a job creates and fills. While it is `loading`, clients see it as CREATING and cannot use it."""

from __future__ import annotations

from msgspec.structs import replace

from trizone.cluster.catalog.conflict import Conflict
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
