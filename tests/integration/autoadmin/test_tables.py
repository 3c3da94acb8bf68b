"""Tables made, changed and dropped through auto-admin, over the in-memory network."""

import asyncio
import math
from collections.abc import AsyncIterator

import msgspec
import pytest

from tests.support.fakes.autoadmin_world import World, described
from tests.support.samples.autoadmin import sample_table
from tests.support.waiting import eventually_async
from trizone.autoadmin.catalog import size_limit
from trizone.autoadmin.consensus.state import MemoryState
from trizone.autoadmin.plans.view import SILENT_SECONDS
from trizone.cluster.catalog.topology import Partition, PartitionState, Topology
from trizone.dynamo.table import Index, KeySchema


@pytest.fixture
async def world() -> AsyncIterator[World]:
    made = World(create_timeout=60.0)
    await made.start()
    yield made
    await made.stop()


def _creating(topology: Topology) -> bool:
    table = topology.table_named("orders")
    return table is not None and table.status == "CREATING"


def _beside_the_ledger(topology: Topology) -> list[Partition]:
    ledger = topology.internal_table("ledger")
    return [each for each in topology.partitions.values() if ledger is None or each.table != ledger.id]


def _nothing_left(topology: Topology) -> bool:
    return all(each.table.internal for each in topology.tables.values()) and not _beside_the_ledger(topology)


async def test_a_created_table_is_led_everywhere_when_it_is_answered(world: World) -> None:
    reply = await world.call("CreateTable", "orders", sample_table())
    table = described(reply)
    assert (table.name, table.status, table.schema_version) == ("orders", "ACTIVE", 1)
    assert (reply.epoch, reply.version) == world.admin.topology.at
    partitions = world.admin.topology.partitions_of(table.id)
    assert len(partitions) == 3
    for node in world.nodes:
        await node.view.shows(lambda topology: topology.version >= reply.version)
        assert node.view.topology.table(table.id) == table
        assert len([each for each in _beside_the_ledger(node.view.topology) if each.replica_on(node.place.id)]) == 3


async def test_a_creation_waits_for_the_last_leader(world: World) -> None:
    late = world.nodes[2]
    late.leads = False
    creation = asyncio.create_task(world.call("CreateTable", "orders", sample_table()))
    for node in world.nodes:
        await node.view.shows(_creating)
    await late.report()
    assert (await world.status()).catalog.tables[0].name == "orders"
    assert not creation.done()
    late.leads = True
    await late.report()
    assert described(await creation).status == "ACTIVE"


async def test_a_creation_that_takes_too_long_is_answered_as_being_created() -> None:
    world = World(create_timeout=0.01)
    await world.start()
    for node in world.nodes:
        node.leads = False
    assert described(await world.call("CreateTable", "orders", sample_table())).status == "CREATING"
    again = await world.call("CreateTable", "orders", sample_table())
    assert (again.error_type, again.error_message) == (
        "ResourceInUseException",
        "Attempt to change a resource which is still in use: Table is being created: orders",
    )
    deletion = await world.call("DeleteTable", "orders")
    assert deletion.error_type == "ResourceInUseException"
    await world.stop()


async def test_of_two_creations_of_one_name_one_wins(world: World) -> None:
    replies = await asyncio.gather(*(world.call("CreateTable", "orders", sample_table()) for _ in range(5)))
    errors = [reply.error_message for reply in replies if reply.error_type]
    assert len(errors) == 4
    assert all(error.endswith(("already exists: orders", "is being created: orders")) for error in errors)
    assert len(_beside_the_ledger(world.admin.topology)) == 3


async def test_an_unfinished_creation_goes_on_after_a_restart(world: World) -> None:
    for node in world.nodes:
        node.leads = False
    creation = asyncio.create_task(world.call("CreateTable", "orders", sample_table()))
    for node in world.nodes:
        await node.view.shows(_creating)
    await world.kill()
    with pytest.raises(Exception, match="failed"):
        await creation
    for node in world.nodes:
        node.leads = True
    await world.restart()
    for node in world.nodes:
        await node.view.shows(lambda topology: not _creating(topology))
    table = world.admin.topology.table_named("orders")
    assert table is not None
    assert table.status == "ACTIVE"


async def test_two_missing_zones_are_told_and_nothing_is_made(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("trizone.autoadmin.calls.tables.REPORTS_SECONDS", 0.1)
    for node in world.nodes[1:]:
        await node.close()
    await eventually_async(lambda: world.admin.live_nodes == 1)
    reply = await world.call("CreateTable", "orders", sample_table())
    assert reply.error_type == "InternalServerError"
    assert "live storage nodes in two zones; those with one are: a." in reply.error_message
    assert not world.admin.topology.tables


async def test_a_frozen_node_gets_replicas_but_no_leaders(world: World) -> None:
    world.pass_time(SILENT_SECONDS + 1)
    for node in world.nodes[1:]:
        await node.report()
    await eventually_async(lambda: world.admin.live_nodes == 2)
    assert [report.node.name for report in (await world.status()).nodes] == ["b1", "c1"]
    assert described(await world.call("CreateTable", "orders", sample_table())).status == "ACTIVE"
    for partition in world.admin.topology.partitions.values():
        assert [place.zone for place in partition.replicas] == ["a", "b", "c"]
        assert partition.replica(partition.preferred_leader).zone != "a"


async def test_auto_admins_own_stall_is_not_the_silence_of_nodes(world: World) -> None:
    world.clock.now += 1_000
    assert world.admin.live_nodes == 3


async def test_reports_are_read_while_a_change_of_the_catalog_takes_long(world: World) -> None:
    async with world.admin._control._turn, asyncio.timeout(10):
        for _ in range(3):
            world.pass_time(SILENT_SECONDS + 1)
            for node in world.nodes:
                await node.report()
            await eventually_async(lambda: world.admin.live_nodes == 3)


async def test_a_deleted_table_is_dropped_everywhere_and_its_name_is_free_at_once(world: World) -> None:
    for node in world.nodes:
        node.drops = False
    made = described(await world.call("CreateTable", "orders", sample_table()))
    gone = described(await world.call("DeleteTable", "orders"))
    assert gone == msgspec.structs.replace(made, status="DELETING")
    missing = await world.call("DeleteTable", "orders")
    assert missing.error_type == "ResourceNotFoundException"
    assert missing.error_message == "Requested resource not found: Table: orders not found"
    again = described(await world.call("CreateTable", "orders", sample_table()))
    assert again.id != made.id

    orders = [partition for partition in world.admin.topology.partitions.values() if partition.table == made.id]
    assert [len(partition.replicas) for partition in orders] == [3, 3, 3]
    assert {partition.state for partition in orders} == {PartitionState.DROPPED}
    described(await world.call("DeleteTable", "orders"))
    for node in world.nodes:
        node.drops = True
        await node.report()
    for node in world.nodes:
        await node.view.shows(_nothing_left)


async def test_an_unfinished_deletion_goes_on_after_a_restart(world: World) -> None:
    described(await world.call("CreateTable", "orders", sample_table()))
    world.nodes[0].drops = False
    described(await world.call("DeleteTable", "orders"))
    slow = {world.nodes[0].place.id}
    await world.nodes[0].view.shows(
        lambda topology: all(
            {place.node for place in partition.replicas} == slow for partition in _beside_the_ledger(topology)
        )
    )
    await world.kill()
    await world.restart()
    assert len(_beside_the_ledger(world.admin.topology)) == 3
    world.nodes[0].drops = True
    await world.nodes[0].report()
    for node in world.nodes:
        await node.view.shows(_nothing_left)


async def test_a_change_reaches_everyone_and_a_stale_one_is_a_conflict(world: World) -> None:
    table = described(await world.call("CreateTable", "orders", sample_table()))
    wanted = msgspec.structs.replace(table, ttl_attribute="expires")
    changed = described(await world.call("UpdateTable", "orders", wanted, schema_version=1))
    assert changed == msgspec.structs.replace(wanted, schema_version=2)
    for node in world.nodes:
        await node.view.shows(lambda topology: topology.table_named("orders") == changed)
    stale = await world.call("UpdateTable", "orders", wanted, schema_version=1)
    assert stale.error_type == "Conflict"


async def test_a_full_disk_is_an_error_and_changes_nothing(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    before = world.admin.topology
    with monkeypatch.context() as patch:
        patch.setattr(MemoryState, "write", full)
        reply = await world.call("CreateTable", "orders", sample_table())
        assert reply.error_type == "InternalServerError"
        assert world.admin.topology is before
    for node in world.nodes:  # auto-admin begins anew with what is durable
        await node.ended.wait()
        await node.connect()
    await eventually_async(lambda: world.admin.live_nodes == len(world.nodes))
    assert described(await world.call("CreateTable", "orders", sample_table())).status == "ACTIVE"


async def test_a_full_catalog_refuses_growth_until_there_is_room(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(size_limit, "CATALOG_BYTES_MAX", 30_000)
    policy = "x" * 20_000
    described(await world.call("CreateTable", "large", sample_table("large", resource_policy=policy)))
    small = described(await world.call("CreateTable", "small", sample_table("small")))
    grown = msgspec.structs.replace(small, resource_policy=policy)
    created = await world.call("CreateTable", "more", sample_table("more", resource_policy=policy))
    updated = await world.call("UpdateTable", "small", grown, schema_version=1)
    assert created.error_type == updated.error_type == "LimitExceededException"
    described(await world.call("DeleteTable", "large"))
    assert described(await world.call("UpdateTable", "small", grown, schema_version=1)).resource_policy == policy


async def test_a_filled_index_stays_creating_for_the_activation_delay() -> None:
    world = World(create_timeout=60.0, index_activation_delay=1.0)
    await world.start()

    def index() -> Index:
        return world.admin.topology.tables[table.id].table.global_indexes[0]

    table = described(await world.call("CreateTable", "orders", sample_table()))
    wanted = msgspec.structs.replace(table, global_indexes=(Index("by_pk", KeySchema(("pk",)), "ALL"),))
    await world.call("UpdateTable", "orders", wanted, schema_version=table.schema_version)
    for node in world.nodes:
        node.filled_indexes = [index().table]
        await node.view.shows(lambda topology: topology.tables[table.id].table.global_indexes != ())
        await node.report()
    await eventually_async(
        lambda: index().status == "ACTIVE" or world.admin._control.index_delay.next_deadline < math.inf
    )
    assert world.admin._control.index_delay.next_deadline == world.clock.now + 1.0
    assert (index().status, index().backfilling) == ("CREATING", True)

    world.clock.now += 1.0
    await world.nodes[0].live_on()
    async with asyncio.timeout(30):
        await eventually_async(lambda: index().status == "ACTIVE")
    await world.stop()
