"""What the tombstone of a deleted global table may do to another region's table, and how it is stored."""

import pytest

from tests.support.samples.autoadmin import CLUSTER, create, nodes, sample_catalog, sample_table
from trizone.autoadmin.catalog.changes import CatalogChange, with_active_tables, without_table, without_tombstones
from trizone.autoadmin.consensus.records import MemberRecord, StateWrite
from trizone.autoadmin.consensus.state import MemoryState
from trizone.cluster.catalog.conflict import Conflict
from trizone.cluster.catalog.table_tombstones import tombstone_of, with_tombstone
from trizone.dynamo.regions import joined, made_global, with_entries, with_entry
from trizone.dynamo.table import RegionReplica, Table


def pair(table_id: str, since: int) -> tuple[Table, Table]:
    entry = RegionReplica("west", 0, since + 1, "CREATING", "east")
    east = with_entry(made_global(sample_table(table_id=table_id), "east", since), entry)
    return east, joined(east, "west", entry)


EAST, WEST = pair("one", 1)
REMOVALS = [RegionReplica("west", 0, 10, "DELETING", "east"), RegionReplica("east", 0, 11, "DELETING", "east")]
TOMBSTONE = tombstone_of(with_entries(EAST, REMOVALS))


def test_it_removes_the_replica() -> None:
    assert [replica.state for replica in with_tombstone(WEST, TOMBSTONE).replicas] == ["DELETING", "DELETING"]


@pytest.mark.parametrize(
    "table",
    [sample_table(), pair("another", 5)[1], with_entry(WEST, RegionReplica("east", 0, 9, "REMOVED", "west"))],
    ids=["not global", "only the same name", "failed over"],
)
def test_it_leaves_other_tables_alone(table: Table) -> None:
    assert with_tombstone(table, TOMBSTONE) == table


def test_it_is_stored_until_it_is_dropped() -> None:
    catalog, state = create(sample_catalog(nodes()), EAST), MemoryState()
    activation = with_active_tables(catalog, {1})
    assert activation is not None
    catalog = catalog.after(activation)
    catalog = catalog.after(without_table(catalog, "orders"))
    whole = CatalogChange(catalog.topology.full(), catalog.counters)
    for change, names in ((whole, ["orders"]), (without_tombstones(catalog, [1]), [])):
        assert change is not None
        state.write(StateWrite(MemberRecord(CLUSTER, 1), changes=(change,)))
        loaded = state.load().catalog
        assert loaded is not None
        assert [record.table.name for record in loaded.topology.tombstones.values()] == names


def test_a_late_delete_spares_a_newer_table_of_the_same_name() -> None:
    before = sample_catalog(nodes())
    with pytest.raises(Conflict):
        without_table(create(before, sample_table()), "orders", before.topology.version)
