"""Where new partitions go, and what is planned from what nodes report."""

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.samples.autoadmin import create, nodes, plan, report, sample_catalog, sample_table
from trizone.autoadmin.catalog.actions import ActivateTables, ForgetReplicas
from trizone.autoadmin.catalog.changes import Catalog, with_active_tables, without_table
from trizone.autoadmin.plans.planner import partition_count, place_tables
from trizone.autoadmin.plans.room import absent_nodes
from trizone.autoadmin.plans.situation import Leaders
from trizone.autoadmin.plans.view import SILENT_SECONDS, View
from trizone.cluster.configuration import with_values
from trizone.cluster.settings import AutoAdminSettings
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import split_hashes
from trizone.dynamo.table import Throughput


def _replicas_by_node(catalog: Catalog) -> Counter[int]:
    return Counter(place.node for partition in catalog.topology.partitions.values() for place in partition.replicas)


def _leaders_by_node(catalog: Catalog) -> Counter[int]:
    found: Counter[int] = Counter()
    for partition in catalog.topology.partitions.values():
        place = partition.replica(partition.preferred_leader)
        assert place is not None
        found[place.node] += 1
    return found


@given(
    st.integers(1, 4),
    st.integers(3, 5),
    st.lists(st.integers(1, 7), min_size=1, max_size=6),
    st.sampled_from(["spread", "gathered"]),
)
def test_every_partition_has_three_voters_in_three_zones_and_loads_are_even(
    per_zone: int, zones: int, tables: list[int], leaders: Leaders
) -> None:
    catalog = sample_catalog(nodes(per_zone, "abcde"[:zones]))
    for number, partitions in enumerate(tables):
        catalog = create(catalog, sample_table(f"t{number}"), partitions, leaders)
    for partition in catalog.topology.partitions.values():
        assert len({place.zone for place in partition.replicas}) == 3
        assert all(catalog.topology.nodes[place.node].zone == place.zone for place in partition.replicas)
        assert partition.replica(partition.preferred_leader) is not None
    for table, partitions in enumerate(tables, start=1):
        ranges = [
            (partition.keys.first_hash, partition.keys.last_hash) for partition in catalog.topology.partitions_of(table)
        ]
        assert ranges == split_hashes(partitions)
    loads = _replicas_by_node(catalog)
    by_zone = [[loads[node.id] for node in catalog.topology.nodes.values() if node.zone == zone] for zone in "abc"]
    assert all(max(zone) - min(zone) <= 1 for zone in by_zone)
    replicas = [place.replica for partition in catalog.topology.partitions.values() for place in partition.replicas]
    assert len(set(replicas)) == len(replicas)


def test_leaders_are_spread_over_all_nodes_or_gathered_on_one() -> None:
    spread = gathered = sample_catalog(nodes())
    for number in range(4):
        spread = create(spread, sample_table(f"t{number}"), 3, "spread")
        gathered = create(gathered, sample_table(f"t{number}"), 3, "gathered")
    assert sorted(_leaders_by_node(spread).values()) == [4, 4, 4]
    assert list(_leaders_by_node(gathered).values()) == [12]


def test_placement_does_not_depend_on_the_order_of_nodes() -> None:
    one, other = sample_catalog(nodes(3)), sample_catalog(nodes(3)[::-1])
    for number in range(3):
        one, other = (create(catalog, sample_table(f"t{number}"), 4) for catalog in (one, other))
    assert [partition.replicas for partition in one.topology.partitions.values()] == [
        partition.replicas for partition in other.topology.partitions.values()
    ]


def test_placement_skips_silent_nodes_and_fails_with_too_few_zones() -> None:
    catalog = sample_catalog(nodes(2))
    (placements,) = place_tables(catalog.topology, {1, 3, 5}, [4], "spread")
    assert {node.id for placement in placements for node in placement.nodes} == {1, 3, 5}
    with pytest.raises(ApiError, match=r"registered storage nodes in three zones; those with one are: a, c\.$"):
        place_tables(catalog.topology, {1, 2, 5}, [4], "spread")
    with pytest.raises(ApiError, match=r"live storage nodes in two zones; those with one are: a\.$") as caught:
        place_tables(catalog.topology, {1, 2}, [4], "spread", absent={3, 5})
    assert (caught.value.type, caught.value.status) == ("InternalServerError", 500)


@pytest.mark.parametrize("leaders", ["spread", "gathered"])
def test_absent_nodes_share_the_third_voters_of_their_zone_and_lead_nothing(leaders) -> None:
    (placements,) = place_tables(sample_catalog(nodes(2)).topology, {3, 5}, [4], leaders, absent={1, 2, 4})
    assert [[node.id for node in each.nodes] for each in placements] == [[1, 3, 5], [2, 3, 5]] * 2
    assert {each.leader for each in placements} <= {3, 5}


@pytest.mark.parametrize(("heard_at", "wanted"), [((90, 91), {1, 2}), ((90, 99), {2}), ((90, 10), {1})])
def test_absent_nodes_that_peers_hear_are_chosen_first_and_lost_ones_last(heard_at, wanted) -> None:
    view = View(heard={**dict.fromkeys((3, 4, 5, 6), 0.0), 1: heard_at[0], 2: heard_at[1]}, since=0.0)
    assert absent_nodes(sample_catalog(nodes(2)).topology, view, 100.0, replace_after=60.0) & {1, 2} == wanted


def test_partitions_of_deleted_tables_do_not_count_as_load() -> None:
    catalog = _activated(create(sample_catalog(nodes(2)), sample_table("gone"), 1))
    before = _replicas_by_node(catalog)
    catalog = catalog.after(without_table(catalog, "gone"))
    catalog = create(catalog, sample_table("new"), 1)
    assert set(_replicas_by_node(catalog)) == set(before)


def _activated(catalog: Catalog) -> Catalog:
    change = with_active_tables(catalog, set(catalog.topology.tables))
    assert change is not None
    return catalog.after(change)


@pytest.mark.parametrize(
    ("read", "write", "partitions"),
    [
        (1, 1, 1),
        (3_000, 1_000, 1),
        (3_001, 1, 3),
        (1, 1_001, 3),
        (9_000, 0, 3),
        (9_000, 1, 4),
        (3_000, 3_000, 4),
        (30_000, 10_000, 20),
    ],
)
def test_provisioned_tables_start_with_enough_partitions_for_their_capacity(
    read: int, write: int, partitions: int
) -> None:
    assert partition_count("PROVISIONED", Throughput(read, write), 5) == partitions
    assert partition_count("PAY_PER_REQUEST", Throughput(), 5) == 5


def test_a_table_is_active_once_every_partition_is_served() -> None:
    catalog = create(sample_catalog(nodes()), sample_table(), 2)
    first, second = catalog.topology.partitions_of(1)
    view = View().with_report(report(1, serving=[(first.id, first.replicas[0].replica)]), 0.0)
    assert plan(catalog.topology, view, 0.0) == []
    view = view.with_report(report(2, serving=[(second.id, second.replicas[1].replica)]), 0.0)
    assert plan(catalog.topology, view, 0.0) == [ActivateTables(catalog.topology.at, frozenset({1}))]
    assert plan(_activated(catalog).topology, view, 0.0) == []
    assert plan(catalog.topology, view.without(1), 0.0) == []


def test_a_dropped_replica_is_forgotten_only_if_its_drop_was_ordered() -> None:
    catalog = _activated(create(sample_catalog(nodes()), sample_table("gone"), 1))
    kept = create(catalog, sample_table("kept"), 1)
    replicas = [place.replica for place in kept.topology.partitions[1].replicas]
    alive = kept.topology.partitions[2].replicas[0].replica
    view = View().with_report(report(1, dropped=[replicas[0], alive]), 0.0)
    assert plan(kept.topology, view, 0.0) == []
    dropping = kept.after(without_table(kept, "gone"))
    assert plan(dropping.topology, view, 0.0) == [ForgetReplicas(dropping.topology.at, frozenset({replicas[0]}))]


def test_a_node_is_live_while_it_reports() -> None:
    view = View().with_report(report(1), 10.0).with_report(report(2), 11.0)
    assert view.live(10.0 + SILENT_SECONDS) == {1, 2}
    assert view.live(10.5 + SILENT_SECONDS) == {2}
    assert view.without(2).live(11.0) == {1}


@pytest.mark.parametrize(
    ("values", "partitions"),
    [
        ({}, 1),
        ({"partitions_per_table": "3"}, 3),
        ({"partitions_per_table": "8", "partitions_per_provisioned_table": "2"}, 2),
    ],
)
def test_an_explicit_partition_count_holds_for_small_provisioned_tables(values, partitions):
    settings = with_values(AutoAdminSettings(cluster_id="c", data="d"), values)
    counts = settings.partitions_per_table, settings.partitions_per_provisioned_table
    assert partition_count("PROVISIONED", Throughput(5, 5), *counts) == partitions
