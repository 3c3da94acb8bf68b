"""Auto-admin lists a global table as copied if most replicas of a partition are."""

from dataclasses import replace

import pytest

from tests.support.samples.autoadmin import create, nodes, sample_catalog, sample_table
from tests.support.samples.regional import EAST, WEST, global_table
from trizone.autoadmin.catalog import changes
from trizone.autoadmin.catalog.copied_files import with_copies_judged
from trizone.cluster.catalog.copied_files import awaits_judgement, is_copied


def after(*rounds):
    """Return a catalog with a global and a local table, after the live nodes have reported this in each round."""
    catalog = create(sample_catalog(nodes()), global_table(EAST, WEST, table=sample_table("global"))[EAST])
    catalog = create(catalog, sample_table("local"))
    for reported in rounds:
        if change := with_copies_judged(catalog, reported):
            catalog = catalog.after(change)
    return catalog


def copied(catalog):
    topology = catalog.topology
    return [name for name in topology.table_names() if is_copied(topology.records, topology.table_named(name).id)]


@pytest.mark.parametrize(
    ("rounds", "tables"),
    [
        ([{1: "a", 2: "b", 3: "c"}], ["global"]),
        ([{1: "a"}, {1: "a", 2: "b"}], ["global"]),
        ([{1: "a", 2: "b", 3: ""}], ["global"]),
        ([{1: "a", 2: ""}], []),
        ([{1: "a", 2: "", 3: ""}, {1: "a", 2: "b", 3: ""}, {1: "a", 2: "b", 3: "c"}], []),
    ],
    ids=["all", "two in turns", "two of three", "one", "one after the other"],
)
def test_only_a_majority_of_copies_counts(rounds, tables):
    catalog = after(*rounds)
    assert copied(catalog) == tables
    assert not awaits_judgement(catalog.topology, 1, "a")
    assert with_copies_judged(catalog, rounds[-1]) is None


def test_a_lone_copy_is_not_judged():
    assert awaits_judgement(after({1: "a"}).topology, 1, "a")


def test_a_node_that_can_serve_is_judged_although_one_of_its_partitions_lacks_a_majority():
    table = global_table(EAST, WEST, table=sample_table("global"))[EAST]
    catalog = create(sample_catalog(nodes(per_zone=2)), table, partitions=2)
    first, second = catalog.topology.partitions_of(1)
    serving = [replica.node for replica in first.replicas]
    stranded = replace(second, replicas=(replace(second.replicas[0], node=serving[0]), *second.replicas[1:]))
    assert not {replica.node for replica in stranded.replicas[1:]} & set(serving)
    catalog = catalog.after(changes.next_change(catalog, partitions=(stranded,)))
    catalog = catalog.after(with_copies_judged(catalog, dict.fromkeys(serving, "") | {serving[0]: "a"}))
    assert copied(catalog) == ["global"]
    assert not awaits_judgement(catalog.topology, serving[0], "a")
