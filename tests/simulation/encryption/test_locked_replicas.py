"""Moves, splits, repairs and the disk's space, while replicas lack their keys."""

import asyncio
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.encryption.stories import (
    KEY,
    PAST_THE_LOG,
    SECRET,
    begin,
    get,
    put,
    restart,
    secret_replicas,
    take_keys,
    tell,
)
from tests.simulation.harness.cluster import CLUSTER_ID
from tests.simulation.harness.replicas import checkpointed
from tests.simulation.harness.snapshot_cluster import SMALL, run
from tests.simulation.splits.steps import active, filled, finished, order
from tests.support.damage.pages import Pages, damaged, put_back
from tests.support.waiting import until
from trizone.cluster.wire import admin_pb2
from trizone.storagenode.control import replica_reports
from trizone.storagenode.splits.children import Children
from trizone.storagenode.splits.release import Release
from trizone.storagenode.splits.sealing import Sealing
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.table_files import FILE_NAMES
from trizone.storagenode.trimming.leases import URGENT_LEASE_S

pytestmark = pytest.mark.extended


def deferred_rows(hosted):
    return list(hosted.store.rows(layout.DEFERRED, layout.prefix_end(layout.DEFERRED)))


async def keyless_follower(made):
    await begin(made)
    keyless = made.cluster.nodes[0]
    made.cluster.keys.cut_off = {keyless.name}
    await restart([keyless], power_lost=True)
    await asyncio.sleep(3.0)
    return keyless


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("ending", ["keys arrive", "key is disabled", "node dies"])
def test_a_replica_with_keys_is_not_given_up_for_one_without(ending):
    async def story(made):
        cluster = made.cluster
        await begin(made)
        await put(made, "item")
        holders = secret_replicas(made)
        (spare,) = (each for each in cluster.nodes if each.name not in holders)
        (leaving,) = (each for each in cluster.nodes if each.zone == spare.zone and each is not spare)
        cluster.keys.cut_off = {spare.name}
        request = admin_pb2.NodeRequest(cluster_id=CLUSTER_ID, node=leaving.name, change=admin_pb2.NodeRequest.DRAIN)
        await cluster.auto_admin.service._nodes.answer(request.SerializeToString())
        await asyncio.sleep(10.0)
        joining = secret_replicas(made)[spare.name].replica
        assert joining.membership.learners == (joining.replica,)
        if ending == "keys arrive":
            cluster.keys.cut_off.clear()
        elif ending == "key is disabled":
            cluster.keys.disabled.add(KEY)
        else:
            await leaving.crash()
        assert await until(lambda: joining.replica in joining.membership.voters, 10)
        if not leaving.up:
            leaving.start()
            await asyncio.sleep(3.0)

    tell(story, zones=(2, 1, 1))


@pytest.mark.rotating
def test_the_first_keys_arrive_between_a_seal_and_its_children():
    open_children = Children.open

    async def story(made):
        async def late(children, parent, seal):
            await until(lambda: parent.proposals.wanted_schema.encryption is not None, 20.0)
            await open_children(children, parent, seal)

        parent = await filled(made)
        made.cluster.keys.configured = True
        await restart(made.cluster.nodes, power_lost=False)
        await asyncio.sleep(3.0)
        with patch.object(Children, "open", late), patch.object(replica_reports, "_split_report", lambda _: None):
            await order(made, parent)
            assert await until(lambda: made.cluster.nodes[0].node.hosted(parent.id).partition.split is not None, 10)
            await restart([made.cluster.auto_admin], power_lost=False)
            await asyncio.sleep(10.0)
            assert not made.cluster.failures
        await restart(made.cluster.nodes, power_lost=False)  # their next reports show the seal
        await asyncio.sleep(3.0)
        await finished(made, parent)

    tell(story)


@pytest.mark.slow
@pytest.mark.parametrize("also", ["", "the leader", "a restart"])
def test_followers_that_lock_before_the_seal_leave_the_log_free(also):
    seal, sealed = Sealing.seal, []

    async def story(made):
        cluster, names = made.cluster, [f"item-{number}" for number in range(20)]

        async def locking(sealing, leader, command):
            for name, hosted in secret_replicas(made).items():
                if hosted is not leader:
                    take_keys(made, name, hosted)
                elif also == "the leader":
                    asyncio.get_running_loop().call_soon(take_keys, made, name, hosted)
            await seal(sealing, leader, command)
            sealed.append(command)

        await begin(made)
        for name in names:
            await put(made, name)
        parent = topology_of(cluster).partition(next(iter(secret_replicas(made).values())).partition_id)
        with patch.object(Sealing, "seal", locking):
            await order(made, parent)
            assert await until(lambda: bool(sealed), 10)
        cluster.keys.disabled.add(KEY)
        cluster.keys.cut_off.clear()
        await asyncio.sleep(5.0)
        if also == "a restart":
            await restart(cluster.nodes, power_lost=False)
            await asyncio.sleep(5.0)
        cluster.server_errors.clear()
        await made.write(PAST_THE_LOG)
        assert not cluster.server_errors
        logs = [member.node.log for member in cluster.nodes]  # a snapshot that was sent pins one for a while
        assert await until(lambda: all(log.size < SMALL["log_bytes_max"] for log in logs), 2 * URGENT_LEASE_S)
        cluster.keys.disabled.clear()
        assert await until(lambda: not any(member.node.hosted(parent.id) for member in cluster.nodes), 60.0)
        await made.settle()
        assert all(["Item" in (await get(made, name)).body for name in names])
        made.check()

    tell(story)


@pytest.mark.slow
@pytest.mark.parametrize("disk", ["ample", "short"])
def test_the_deferred_entries_of_all_partitions_share_one_bound(disk):
    bound = SMALL["log_bytes_max"] if disk == "ample" else 4 * SMALL["log_segment_bytes"]

    async def story(made):
        keyless = await keyless_follower(made)
        if disk == "short":
            keyless.node.space._cause = lambda _: "a test"
        for _ in range(2):
            await made.write(PAST_THE_LOG // 3)
            await restart([keyless] if disk == "ample" else [], power_lost=False)
            for _ in range(40):
                await made.put(40)
                await asyncio.sleep(0.2)
        assert sum(len(value) for hosted in keyless.hosted_all() for _, value in deferred_rows(hosted)) <= bound

    run(1, story, partitions=4, expected_errors=("short of space",))


def test_a_lost_deferred_entry_that_the_checkpoint_lacks_too_is_repaired_from_a_peer():
    async def story(made):
        keyless = await keyless_follower(made)
        await made.write(20, at_once=1)
        await asyncio.sleep(2.0)
        hosted = keyless.node.hosted(active(made)[0].id)
        lost, _ = deferred_rows(hosted)[5]
        hosted.store._on_disk().write(lambda writing: writing.delete(lost), list)
        await made.write(40)  # fills a segment
        await made.rest()
        assert keyless.node.log.snapshot_position(hosted.partition_id) > layout.position_of(lost)
        made.cluster.keys.cut_off.clear()
        assert await until(lambda: keyless.node.transfers.installer.installed, 30)
        await made.settle()
        made.check()

    run(1, story, expected_errors=("deferred entries cannot be applied",))


@pytest.mark.slow
@pytest.mark.parametrize("remedy", ["enable the key", "delete the table"])
def test_children_without_a_state_do_not_pin_the_log_and_the_remedies_work(remedy):
    async def unsecured(*_):
        return False

    async def story(made):
        cluster = made.cluster
        await begin(made)
        for number in range(20):
            await put(made, f"item-{number}")
        parent = topology_of(cluster).partition(next(iter(secret_replicas(made).values())).partition_id)
        with patch.object(Release, "secure", unsecured):
            await order(made, parent)
            assert await until(lambda: bool(topology_of(cluster).partition(parent.id).children), 10)
            assert not (await put(made, "late")).error
            cluster.keys.disabled.add(KEY)
            for member in cluster.nodes:
                await member.crash(power_lost=True)
        for member in cluster.nodes:
            member.start()
        await asyncio.sleep(5.0)
        children = topology_of(cluster).partition(parent.id).children
        assert all(member.node.hosted(child).replica.lacks_state for member in cluster.nodes for child in children)
        for _ in range(PAST_THE_LOG):
            assert await made.put(40)
            await asyncio.sleep(0.01)
        if remedy == "enable the key":
            cluster.keys.disabled.clear()
            await made.settle()
        else:
            assert not (await made.client.call("DeleteTable", {"TableName": SECRET})).error
        assert await until(lambda: all(member.node.log.size < SMALL["log_bytes_max"] for member in cluster.nodes), 30.0)
        assert await made.put(40)
        assert remedy != "enable the key" or "Item" in (await get(made, "late")).body

    run(1, story, expected_errors=("has lost its state",))


@pytest.mark.parametrize("kind", [layout.meta_key(b""), layout.ITEM], ids=["as it locks", "once it has its keys"])
def test_a_replica_that_loses_its_keys_notices_a_hidden_row(kind):
    async def story(made):
        await begin(made)
        await put(made, "item")
        await made.settle()
        name, hosted = next(each for each in secret_replicas(made).items() if not each[1].serving)
        if kind == layout.ITEM:
            ((key, _),) = hosted.store.rows(kind, layout.prefix_end(kind))
            hosted.store._on_disk().write(lambda writing: writing.delete(key), list)
        else:  # the leaf of the named rows, which a locked replica reads
            hosted.store.persist()
            pages = Pages((path := Path(hosted.store.folder.path, "data.mdb")).read_bytes())
            pages.aim_at(min(key for key in pages.rows if key.startswith(kind)))
            made.node(name).store_disk.note_damage(path)
            put_back(path, damaged(pages, pages, "leaf: last row dropped", Random(1)))
        take_keys(made, name, hosted)
        if kind == layout.ITEM:
            await checkpointed(hosted)
            await restart([made.node(name)], power_lost=False)
        await asyncio.sleep(3.0)
        made.cluster.keys.cut_off.clear()
        assert await until(lambda: made.node(name).node.upkeep.repairs.repaired, 60)
        assert not made.cluster.failures

    run(1, story)


def test_locked_stores_without_page_tables_are_verified_before_they_serve():
    async def story(made):
        await begin(made)
        await put(made, "item")
        await made.settle()
        for name, hosted in secret_replicas(made).items():
            await checkpointed(hosted)
            await (member := made.node(name)).crash()
            for path in filter(Path.exists, (Path(hosted.store.folder.path, each) for each in FILE_NAMES)):
                member.store_disk.note_damage(path)
                put_back(path, b"")
        made.cluster.keys.disabled.add(KEY)
        made.cluster.start()
        await asyncio.sleep(5.0)
        assert await made.put(1), "the other table does not wait"
        assert not any(hosted.store.is_proved for hosted in secret_replicas(made).values())
        made.cluster.keys.disabled.clear()
        assert await until(lambda: any(hosted.serving for hosted in secret_replicas(made).values()), 30, 0.001)
        assert all(hosted.store.is_proved for hosted in secret_replicas(made).values() if hosted.may_serve)
        await made.settle()
        assert "Item" in (await get(made, "item")).body

    run(1, story, expected_errors=("have yet to be verified",))
