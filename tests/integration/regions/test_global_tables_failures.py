"""Global tables under failures: links that are down, replicators that die, items that differ, clocks that are wrong."""

import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.integration.regions.calls import get, global_table, replicas, scan
from tests.integration.regions.linked import Regions
from tests.support.waiting import eventually
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.regions import replica_of
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.state.changes.readers import region_reader
from trizone.storagenode.state.commands.indexes import encode_read
from trizone.storagenode.state.commands.regions import encode_cut_off
from trizone.storagenode.storage import layout

pytestmark = pytest.mark.rotating

EAST, WEST = "us-east-1", "eu-west-1"


@pytest.fixture(scope="module")
def regions(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Regions]:
    folder = tmp_path_factory.mktemp("regions")
    with Regions(folder, EAST, WEST, replicator={"tombstone_seconds": 1.0}) as regions:
        yield regions


@pytest.fixture(scope="module")
def east(regions: Regions) -> Any:
    return regions.client(EAST)


@pytest.fixture(scope="module")
def west(regions: Regions) -> Any:
    return regions.client(WEST)


def led(regions: Regions, region: str, name: str) -> list[HostedReplica]:
    """The leaders of a table's partitions."""
    services = regions.clusters[region]
    table = services.auto_admin.topology.table_named(name)
    assert table is not None
    hosted = [each for node in services.nodes for each in node.hosted_all() if each.table_id == table.id]
    return [each for each in hosted if each.serving]


def tombstones(regions: Regions, region: str, name: str) -> int:
    return sum(
        len(list(each.store.rows(layout.TOMBSTONE, layout.prefix_end(layout.TOMBSTONE))))
        for each in led(regions, region, name)
    )


def compare(regions: Regions, region: str, name: str) -> regions_pb2.Comparison:
    """What a comparison with the other region finds, asked for as the command line does."""
    replicator = regions.replicator(region)
    request = regions_pb2.CompareRequest(cluster_id=replicator.settings.cluster_id, table=name)
    reply = regions.run(replicator._compare_now(request))
    assert not reply.error
    return reply.comparisons[0]


def status(regions: Regions, region: str, name: str) -> regions_pb2.LinkStatus:
    """What `trizone regions status` tells of a table."""
    replicator = regions.replicator(region)
    request = regions_pb2.StatusRequest(cluster_id=replicator.settings.cluster_id)
    found = regions.run(replicator._status(request))
    return next(link for link in found.links if link.table == name)


@pytest.mark.slow
def test_a_link_that_was_down_catches_up_from_where_it_was(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    east.put_item(TableName=name, Item={"pk": {"S": "before"}})
    eventually(lambda: get(west, name, "before"), "west has it")
    regions.stop_replicator(WEST)
    for n in range(40):
        east.put_item(TableName=name, Item={"pk": {"S": f"e{n}"}})
        west.put_item(TableName=name, Item={"pk": {"S": f"w{n}"}})
    east.delete_item(TableName=name, Key={"pk": {"S": "before"}})
    eventually(lambda: status(regions, EAST, name).pending >= 41, "what waits is told")
    eventually(lambda: "cannot be reached" in status(regions, EAST, name).last_error, "so is the reason")
    assert status(regions, EAST, name).lag_seconds > 0
    assert set(scan(west, name)) == {"before", *(f"w{n}" for n in range(40))}, "it serves on"
    regions.start_replicator(WEST)
    eventually(lambda: scan(east, name) == scan(west, name), "both hold the same")
    assert len(scan(east, name)) == 80
    eventually(lambda: status(regions, EAST, name).pending == 0, "nothing waits any more")
    assert status(regions, EAST, name).lag_seconds == 0


def test_of_two_replicators_one_carries_on_when_the_other_dies(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    second = regions.start_replicator(EAST, name="second", listen="127.0.0.1:0")
    eventually(lambda: any(link.table == name and link.partitions for link in second.table_links()), "it has its links")
    for n in range(30):
        east.put_item(TableName=name, Item={"pk": {"S": f"a{n}"}})
    eventually(lambda: len(scan(west, name)) == 30, "west has them")
    regions.stop_replicator(EAST)
    for n in range(30):
        east.put_item(TableName=name, Item={"pk": {"S": f"b{n}"}})
    eventually(lambda: len(scan(west, name)) == 60, "the other one carries on")
    regions.run(second.stop())
    regions.start_replicator(EAST)
    east.put_item(TableName=name, Item={"pk": {"S": "c"}})
    eventually(lambda: get(west, name, "c"), "so does the first, started anew")


@pytest.mark.slow
def test_a_leader_that_changes_loses_and_doubles_nothing(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    for round_ in range(4):
        for n in range(20):
            east.put_item(TableName=name, Item={"pk": {"S": f"r{round_}-{n}"}})
        for region in (EAST, WEST):
            regions.run(hand_over(regions, region, name))
    eventually(lambda: scan(east, name) == scan(west, name), "both hold the same")
    assert len(scan(west, name)) == 80


async def hand_over(regions: Regions, region: str, name: str) -> None:
    """Let other replicas lead."""
    for hosted in led(regions, region, name):
        hosted.events._elections._hand_overs.to_any(hosted)


def test_tombstones_go_when_every_region_has_the_delete(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    for n in range(20):
        east.put_item(TableName=name, Item={"pk": {"S": f"k{n}"}})
    eventually(lambda: len(scan(west, name)) == 20, "west has them")
    regions.stop_replicator(WEST)
    for n in range(20):
        east.delete_item(TableName=name, Key={"pk": {"S": f"k{n}"}})
    eventually(lambda: tombstones(regions, EAST, name) == 20, "they are kept for west")
    regions.start_replicator(WEST)
    eventually(lambda: scan(west, name) == {}, "west has the deletes")
    for region in (EAST, WEST):
        eventually(lambda region=region: tombstones(regions, region, name) == 0, "they are let go")  # type: ignore[misc]
    assert scan(east, name) == {}


@pytest.fixture
def with_lasting_tombstones(tmp_path):
    """A lost delete can be repaired only while its tombstone exists."""
    with Regions(tmp_path, EAST, WEST) as regions:
        yield regions


@pytest.mark.slow
def test_a_comparison_finds_and_mends_what_differs(with_lasting_tombstones) -> None:
    regions = with_lasting_tombstones
    east, west = regions.client(EAST), regions.client(WEST)
    name = global_table(east, west)
    for n in range(50):
        east.put_item(TableName=name, Item={"pk": {"S": f"k{n}"}})
    eventually(lambda: len(scan(west, name)) == 50, "west has them")
    found = compare(regions, EAST, name)
    assert (found.items_here, found.items_there, found.differing) == (50, 50, 0)
    # Lose changes on the way. Both replicators stop, because a running one resends what it has already read.
    for region in (EAST, WEST):
        regions.stop_replicator(region)
    for number, (region, client) in enumerate(((EAST, east), (WEST, west))):
        client.put_item(TableName=name, Item={"pk": {"S": f"lost-{region}"}})
        client.delete_item(TableName=name, Key={"pk": {"S": f"k{number}"}})
        regions.run(skip(regions, region, name))
    leaders = led(regions, EAST, name) + led(regions, WEST, name)
    eventually(
        lambda: all(each.partition.applied.position == each.replica.last_position for each in leaders), "applied"
    )
    for region in (EAST, WEST):
        regions.start_replicator(region)
    assert scan(east, name) != scan(west, name)
    # The first replicator may have dialled before the second one listened.
    found = eventually(lambda: not (it := compare(regions, EAST, name)).error and it, "east reaches west")
    assert found.differing > 0
    assert found.mended_here + found.mended_there == 4
    assert scan(east, name) == scan(west, name)
    assert {f"lost-{EAST}", f"lost-{WEST}"} <= set(scan(east, name))
    assert len(scan(east, name)) == 50
    assert compare(regions, WEST, name).differing == 0


async def skip(regions: Regions, region: str, name: str) -> None:
    """Make all that waits for the other region look as if it had been taken."""
    for hosted in led(regions, region, name):
        numbers = [key for key in hosted.partition.readers.positions if key.startswith(region_reader(0)[:-1])]
        hosted.propose(encode_read(dict.fromkeys(numbers, hosted.replica.last_position)))


def test_a_region_that_is_too_far_behind_is_refilled(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    east.put_item(TableName=name, Item={"pk": {"S": "a"}})
    eventually(lambda: get(west, name, "a"), "west has it")
    table = regions.clusters[EAST].auto_admin.topology.table_named(name)
    assert table is not None
    entry = replica_of(table, WEST)
    assert entry is not None
    regions.run(propose(regions, EAST, name, encode_cut_off(entry.number)))
    east.put_item(TableName=name, Item={"pk": {"S": "b"}})
    west.put_item(TableName=name, Item={"pk": {"S": "c"}})
    eventually(lambda: set(scan(west, name)) == {"a", "b", "c"} == set(scan(east, name)), "both have all writes")
    eventually(lambda: replicas(east, name) == {WEST: "ACTIVE"}, "the link is intact")


async def propose(regions: Regions, region: str, name: str, payload: bytes) -> None:
    for hosted in led(regions, region, name):
        hosted.propose(payload)


def test_a_link_parks_while_changes_are_ahead_of_the_clock(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    nodes = regions.clusters[EAST].nodes
    with pytest.MonkeyPatch.context() as patch:
        for node in nodes:
            patch.setattr(node.clock, "wall", lambda: time.time() + 64.0)
        east.put_item(TableName=name, Item={"pk": {"S": "ahead"}})
        eventually(lambda: status(regions, EAST, name).parked, "the link is parked")
        assert "ahead of the clock" in status(regions, EAST, name).last_error
        assert get(west, name, "ahead") is None
        eventually(lambda: get(west, name, "ahead"), "its time has come")
        eventually(lambda: not status(regions, EAST, name).parked, "the link has the other region's reply")
        west.put_item(TableName=name, Item={"pk": {"S": "ahead"}, "later": {"BOOL": True}})
        eventually(lambda: "later" in (get(east, name, "ahead") or {}), "what follows it wins")


def test_a_replica_that_is_removed_and_added_again_at_once_begins_anew(east: Any, west: Any, regions: Regions) -> None:
    name = global_table(east, west)
    west.put_item(TableName=name, Item={"pk": {"S": "a"}})
    eventually(lambda: get(east, name, "a"), "east has it")
    regions.stop_replicator(WEST)
    west.put_item(TableName=name, Item={"pk": {"S": "of an earlier life"}})
    east.update_table(TableName=name, ReplicaUpdates=[{"Delete": {"RegionName": WEST}}])
    east.update_table(TableName=name, ReplicaUpdates=[{"Create": {"RegionName": WEST}}])
    east.delete_item(TableName=name, Key={"pk": {"S": "a"}})
    east.put_item(TableName=name, Item={"pk": {"S": "b"}})
    regions.start_replicator(WEST)
    eventually(lambda: replicas(east, name) == {WEST: "ACTIVE"}, "it is back")
    eventually(lambda: set(scan(west, name)) == {"b"} == set(scan(east, name)), "it holds the same")
