"""The catalog's records of the tables that a forced recovery has *set back*, so that they may lack earlier writes.

Whatever keeps its own progress through a table, such as the archive or a journal, stores the id of the last setback
beside it. A different id in the catalog means that this progress belongs to the lost history. Ids are only compared for
equality, because the catalog can go back too.
"""

from typing import Final

import msgspec

from trizone.cluster.catalog.jobs import INDEX_JOB, JOBS
from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.recoveries import AHEAD, force_order, is_newly_forced
from trizone.cluster.catalog.topology import Topology
from trizone.dynamo.table import Table
from trizone.replication.membership import Membership


class Setback(msgspec.Struct, frozen=True):
    """A table's last setback. `time` is in Unix seconds."""

    id: int = 0
    time: float = 0.0


SETBACKS: Final = RecordKind("setback", Setback)
"""By table id. A record is committed together with the jump of the table's schema version."""
_NONE: Final = Setback()


def setback_of(topology: Topology, table: int) -> Setback:
    """Return the table's last setback, whose id is 0 if it has had none."""
    return SETBACKS.get(topology.records, str(table)) or _NONE


def held_for_setback(topology: Topology, table: Table, partition: int, membership: Membership) -> Table:
    """Return the definition that a leader with this membership proposes.

    After `trizone node recover`, it leads before the catalog has the setback. A consistent read of a strong table, or
    the end of a job, must not rely on it meanwhile. So it takes a version that no request has, and that the setback's
    jump exceeds.
    """
    record = topology.partition(partition)
    if record is None or force_order(topology, partition) is not None:
        return table
    if not is_newly_forced(record, membership.replicas(), membership.version):
        return table
    jobs = JOBS.all(topology.records).values()
    if table.journal or any(job.running and job.table == table.id and job.kind != INDEX_JOB for job in jobs):
        return msgspec.structs.replace(table, schema_version=table.schema_version + AHEAD // 2)
    return table
