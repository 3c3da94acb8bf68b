"""Faults in the first moments of a partition, which a storm hardly ever hits. Each story ends with a table that serves.

The first partition of a cluster is placed with its first leader on node-a.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from typing import Final
from unittest.mock import patch

from tests.simulation.checkers.replicas import all_served
from tests.simulation.faults.splits import order_split
from tests.simulation.harness.leases import Leases
from tests.simulation.harness.promises import Promises
from tests.simulation.harness.snapshot_cluster import TABLE, SnapshotCluster
from tests.simulation.scenarios.scenario import make_table, started
from tests.support.scratch import scratch_space
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.autoadmin.catalog.changes import next_change
from trizone.cluster.catalog.topology import Partition
from trizone.cluster.runtime.files import replace_file
from trizone.storagenode.events import NodeEvents
from trizone.storagenode.storage.stop_files import UNSTEADY_MAX

Story = Callable[[SnapshotCluster], Awaitable[None]]
STORIES: Final[dict[str, Story]] = {}
FIRST: Final = "node-a"
OTHERS: Final = ("node-b", "node-c")
DEFINITION: Final = {
    "TableName": TABLE,
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    "BillingMode": "PAY_PER_REQUEST",
}


def story(function: Story) -> Story:
    STORIES[function.__name__] = function
    return function


def run_founding(seed: int, tell: Story) -> list[str]:
    """The violations of one run."""
    with scratch_space(), patch("os.getpid", return_value=1):
        world = SnapshotCluster(seed)
        cluster, promises, leases, failed = world.cluster, Promises(), Leases(world.cluster), []

        async def main() -> None:
            try:
                await started(cluster)
                # A CreateTable that still waited for an agreed time would come seconds after the story's fault.
                for member in (cluster.auto_admin, *cluster.routers):
                    assert await until(member.agreed_clock.may_stamp, 20)
                await tell(world)
                cluster.network.mend()
                cluster.start()
                assert await until(lambda: is_active(world) and all_served(cluster), 20, step=0.001)
                await world.write(8)
                assert world.acknowledged
                await world.check_items()
            except AssertionError as error:
                failed.append(f"the story failed: {error!r}")
            await cluster.close()

        with cluster.agreed.watch(), promises.watch(), leases.watch():
            run_virtual(main())
    return [*promises.wrong, *leases.wrong, *cluster.agreed.wrong, *cluster.failures, *failed]


def is_active(world: SnapshotCluster) -> bool:
    table = world.cluster.auto_admin.service.topology.table_named(TABLE)
    return table is not None and table.status == "ACTIVE"


async def create(world: SnapshotCluster) -> Partition:
    """Begin to create the table; its partition, as soon as auto-admin has placed it."""
    service = world.cluster.auto_admin.service
    world.cluster.start_work(make_table(world.client, DEFINITION))
    assert await until(lambda: service.topology.partitions, 20, step=0.001)
    (partition,) = service.topology.partitions.values()
    assert service.topology.nodes[partition.replica(partition.preferred_leader).node].name == FIRST
    return partition


async def lose_power_when_leading(world: SnapshotCluster, name: str, begin: Awaitable[object]) -> None:
    """The node's next leader sends its first entries, and the power fails before they are on its own disk."""
    member, role_changed, leads = world.node(name), NodeEvents.role_changed, asyncio.Event()

    def changed(events, hosted) -> None:
        if hosted.replica.role == "leader" and not hosted.raft.led_epoch and events is member.node.assembly.events:
            member.executors[0].stall()
            leads.set()
        role_changed(events, hosted)

    with patch.object(NodeEvents, "role_changed", changed):
        await begin
        assert await until(leads.is_set, 20, step=0.001)
    await asyncio.sleep(0.05)
    await member.crash(power_lost=True)


@story
async def first_leader_loses_power_before_any_flush(world: SnapshotCluster) -> None:
    world.node(FIRST).executors[0].stall()
    await create(world)
    await asyncio.sleep(0.1)
    await world.node(FIRST).crash(power_lost=True)


@story
async def first_leader_loses_power_after_sending(world: SnapshotCluster) -> None:
    await lose_power_when_leading(world, FIRST, create(world))


@story
async def first_leader_is_cut_off(world: SnapshotCluster) -> None:
    for other in OTHERS:
        world.cluster.network.cut(FIRST, other)
    await create(world)
    assert await until(lambda: is_active(world), 20, step=0.001)


@story
async def first_leader_is_down(world: SnapshotCluster) -> None:
    await world.node(FIRST).crash(power_lost=True)
    await create(world)
    assert await until(lambda: is_active(world), 20, step=0.001)
    await world.write(4)
    world.cluster.start()
    await world.settle()


@story
async def first_leader_has_a_full_disk(world: SnapshotCluster) -> None:
    """Its log is full too, so it can log nothing."""
    world.node(FIRST).executors[0].stall()
    world.node(FIRST).disk.fill(0)
    await create(world)
    assert await until(lambda: is_active(world), 20, step=0.001)
    world.node(FIRST).disk.capacity = None
    world.node(FIRST).executors[0].resume()
    await world.settle()


@story
async def first_leader_is_wiped(world: SnapshotCluster) -> None:
    await lose_power_when_leading(world, FIRST, create(world))
    world.node(FIRST).lose_disk()


async def lose_the_log(world: SnapshotCluster):
    """The first leader is killed while its store is in memory."""
    member = world.node(FIRST)
    await create(world)
    assert await until(lambda: is_active(world), 20, step=0.001)
    await world.write(4)
    await member.crash()
    for name in member.disk.list("data/log"):
        member.disk.open(f"data/log/{name}").truncate(0)
    member.log_is_damaged = True
    return member


@story
async def first_leader_loses_its_log(world: SnapshotCluster) -> None:
    member = await lose_the_log(world)
    member.start()
    assert await until(lambda: member.needs_new_disk and member.down, 20, step=0.001)


@story
async def first_leader_loses_its_log_and_its_stores_are_discarded(world: SnapshotCluster) -> None:
    """As after three starts that failed for that reason."""
    member = await lose_the_log(world)
    replace_file(member.disk, "data", "starts", b"%d" % UNSTEADY_MAX)
    member.start()
    assert await until(lambda: member.needs_new_disk and member.down, 20, step=0.001)


@story
async def late_founder_is_preferred(world: SnapshotCluster) -> None:
    """Auto-admin prefers another leader before that one has heard of the partition."""
    late = world.node(OTHERS[0])
    await late.crash(power_lost=True)
    partition = await create(world)
    assert await until(lambda: is_active(world), 20, step=0.001)
    control = world.cluster.auto_admin.service._control
    changed = replace(partition, preferred_leader=partition.founders[1], version=control.topology.version + 1)
    with patch("trizone.autoadmin.plans.planner.plan_leaders", return_value=[]):
        await control.change(lambda catalog: next_change(catalog, partitions=(changed,)))
        late.start()
        await world.settle()


@story
async def only_the_first_leader_hears_of_the_table(world: SnapshotCluster) -> None:
    for other in OTHERS:
        world.cluster.network.cut("auto-admin", other, both_ways=False)
    await create(world)
    await asyncio.sleep(2)
    assert not is_active(world), "a table is ACTIVE that only one node knows"
    await world.cluster.auto_admin.crash()


@story
async def leader_of_a_split_loses_power_after_sending(world: SnapshotCluster) -> None:
    partition = await create(world)
    assert await until(lambda: is_active(world), 20, step=0.001)
    await world.write(20)
    await lose_power_when_leading(world, FIRST, order_split(world.cluster, "split", partition.table, partition.id, b""))
    for other in OTHERS:
        world.cluster.network.cut(FIRST, other)
    world.cluster.start()
    await asyncio.sleep(5)
