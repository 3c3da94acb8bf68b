"""Splits a table's partitions for the fault split-shards. These are ordinary splits, which auto-admin orders.

A split closes the stream shard of the partition, the *parent*, and opens one in each child. That tests stream readers.
"""

import asyncio
from typing import Final

from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.splits import SPLIT_JOB, split_summary
from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.faults.model import Fault, FaultError
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import index_partition_hash, row_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item
from trizone.router.admin.command_routes import SPLIT_NEEDS_OPERATOR, may_order_splits
from trizone.router.core.catalog import RouterCatalog

SPLIT_SECONDS: Final = 50.0
POLL_SECONDS: Final = 0.02


async def split_shards(fault: Fault, catalog: RouterCatalog, *, has_role: bool) -> None:
    """Split the fault's partitions, and wait until the catalog lists their children. Raises FaultError.

    `has_role`: a certificate limits this process to the calls of a router.
    """
    if not may_order_splits(has_role=has_role):
        remedy = "run trizone partition split, and name the cluster with --config or --data"
        raise FaultError(f"With {SPLIT_NEEDS_OPERATOR}, which a fault lacks; {remedy}.")
    try:
        parents = _parents(fault, catalog.table(str(fault.table)), catalog.topology)
        jobs = {f"{SPLIT_JOB}-{parent.id}-{catalog.topology.version}": parent for parent in parents}
        async with asyncio.timeout(SPLIT_SECONDS):
            for job, parent in jobs.items():
                await catalog.changes.split(parent, job)
            for job in jobs:
                await _await_job(catalog, job)
    except ApiError as error:
        raise FaultError(f"The table {fault.table} cannot split: {error.message}.") from None
    except TimeoutError:
        raise FaultError(f"The split has not finished within {SPLIT_SECONDS:g} s; see trizone jobs.") from None


def partitions_for(fault: Fault, table: Table, topology: Topology) -> tuple[Partition, ...]:
    """The table's partitions, or the one with the fault's key. Raises FaultError."""
    if fault.key is None:
        return topology.partitions_of(table.id)
    if table.keys.hash[0] not in fault.key:
        raise FaultError(f"The key must include {table.keys.hash[0]!r}.")
    key = canonical_item({name: {table.attribute_types[name]: str(value)} for name, value in fault.key.items()})
    # Without a sort key, the hash of the partition key selects the partition.
    whole = len(key) == len(table.keys.attributes)
    row = row_key(table.keys, table.attribute_types, key) if whole else index_partition_hash(table.keys, key)
    return (topology.partition_for(table.id, row),)


def _parents(fault: Fault, table: Table, topology: Topology) -> tuple[Partition, ...]:
    parents = partitions_for(fault, table, topology)
    if len(topology.partitions_of(table.id)) + len(parents) > split_summary(topology).partitions_per_table_max:
        raise FaultError(f"The table {table.name} would have more partitions than partitions_per_table_max.")
    return parents


async def _await_job(catalog: RouterCatalog, job_id: str) -> None:
    while (job := JOBS.get(catalog.topology.records, job_id)) is None or job.running:  # noqa: ASYNC110
        await asyncio.sleep(POLL_SECONDS)
    if job.state != "COMPLETED":
        raise FaultError(f"The split of {job.subject} has failed: {job.note.rstrip('.')}.")
