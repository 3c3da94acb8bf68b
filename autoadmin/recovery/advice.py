"""Explains to the operator what a recovery means for backups, jobs, other regions and internal tables. Pure."""

from collections.abc import Iterable, Iterator
from typing import Final

from trizone.autoadmin.recovery.followers import spoiled_jobs
from trizone.cluster.archive.later_states import kept_backup_name, lost_items
from trizone.cluster.archive.periods import exact_time
from trizone.cluster.archive.records import BACKUPS
from trizone.cluster.catalog.jobs import JOBS
from trizone.cluster.catalog.recoveries import PartitionLoss, last_recovery
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.journals import JOURNALS
from trizone.dynamo.table import Table

_BY_PURPOSE: Final = {
    JOURNALS: "This region votes for a strong table again once both of its other regions have answered.",
    "triggers": "Triggers and Kinesis destinations may deliver records again, because their checkpoints go back.",
    "stacks": "CloudFormation stacks may lack their latest changes: compare them with their resources.",
    "dax": "DAX's lists of attribute names may go back: restart the caches, and then their clients.",
}


def advice(topology: Topology, losses: Iterable[PartitionLoss]) -> list[str]:
    """Return the sentences for a recovery's plan, or for its report."""
    tables = lost_items(losses)
    sentences = []
    for table in filter(None, map(topology.live_table, sorted(tables))):
        if table.internal in _BY_PURPOSE:
            sentences.append(_BY_PURPOSE[table.internal])
        elif table.name:
            sentences += [*_about_archive(topology, table), *_about_regions(table)]
    jobs = spoiled_jobs(topology, tables)
    if recovery := last_recovery(topology):
        ended = {key: job for key, job in JOBS.all(topology.records).items() if job.ended >= recovery.started}
        jobs |= {key: job for key, job in ended.items() if job.is_set_back and job.table in tables}
    return sentences + [f"The {job.kind} of {job.subject} fails: start it again." for job in jobs.values()]


def _about_archive(topology: Topology, table: Table) -> Iterator[str]:
    backups = [each for each in BACKUPS.all(topology.records).values() if each.table.table_id == table.table_id]
    if table.recovery_days:
        yield (
            f"The recovery window of {table.name} gets a gap, and its earlier times stay restorable. Its last archived "
            f"state becomes the system backup {kept_backup_name(table.name)}, which you can restore to a new table "
            "for 35 days."
        )
    elif finished := [each for each in backups if each.available]:
        last = max(finished, key=lambda each: each.created)
        time = exact_time(round(last.created * 1000))
        yield f"The backups of {table.name} stay restorable. The newest is {last.name}, of {time}."


def _about_regions(table: Table) -> Iterator[str]:
    if table.journal is not None:
        yield f"Another region refills {table.name}. Until then, it refuses writes and consistent reads here."
    elif any(each.region != table.region for each in table.replicas):
        yield f"The other regions of {table.name} send back the lost writes that had reached them."
