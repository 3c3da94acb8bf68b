"""The tombstone of a deleted global table: its identity and last membership, and their effect on another region.

A region that deletes its replica keeps a reduced definition, the *tombstone*, which its replicator sends to the other
regions. Each definition has a membership entry for every region in `replicas`. Of two entries for one region, the one
with the later `since` wins. The states in `PRESENT` are those of a current member.
"""

from trizone.dynamo.regions import OWN, PRESENT, is_same_table, replica_of, with_entries
from trizone.dynamo.table import RegionReplica, Table


def tombstone_of(table: Table) -> Table:
    """What the other regions need to know of a table that this region has deleted."""
    return Table(
        id=table.id,
        name=table.name,
        schema_version=table.schema_version,
        attribute_types={},
        keys=table.keys,
        created=table.created,
        status="DELETING",
        table_id=table.table_id,
        region=table.region,
        replicas=table.replicas,
        detached_from=table.detached_from,
    )


def with_tombstone(here: Table, tombstone: Table) -> Table:
    """Return this region's table, `here`, with the membership entries of another region's tombstone merged in.

    Only a region that is still a member here has a say. After a failover each side may have removed the other, and
    deleting the abandoned table must not delete the one in use.
    """
    # The deleting region's entry as it is known here, and as that region last had it.
    member, last = replica_of(here, tombstone.region), replica_of(tombstone, tombstone.region)
    if member is None or last is None or member.state not in PRESENT or member.since > last.since:
        return here
    # The regions of a strongly consistent table share a log, its journal. An operator has detached the deleted table
    # from the one that is still in use here.
    if here.journal is not None and here.journal.id == tombstone.detached_from:
        return here
    # A removal replaces the entry by which `is_same_table` recognises a replica; the id that replicas share remains.
    if not is_same_table(here, tombstone) and not (here.table_id and here.table_id == tombstone.table_id):
        return here
    if last.state in PRESENT:
        # The region has not recorded its own removal, so make an entry that wins over its last one.
        last = RegionReplica(last.region, OWN, last.since + 1, "REMOVED", last.region)
    return with_entries(here, (*tombstone.replicas, last))
