"""One split, and one fault at a chosen step of it."""

import asyncio
import errno
from contextlib import closing
from unittest.mock import Mock, patch

import pytest
from msgspec.structs import replace

from tests.simulation.checkers.replicas import describe, replicas_of
from tests.simulation.harness.noticed import logged_errors
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, TABLE, run
from tests.simulation.harness.stores import damage_row
from tests.simulation.splits.steps import active, filled, finished, follower_node, leader, order, replicas, split
from tests.support.waiting import until
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.replicas.hand_overs import HandOvers
from trizone.storagenode.replicas.replacing.live_copy import LiveCopy
from trizone.storagenode.splits.children import Children
from trizone.storagenode.state.lineage import encode_seal
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.row_sums import ALL
from trizone.storagenode.transfer.installer import Installer
from trizone.storagenode.upkeep.checkpointing import Checkpointing

pytestmark = pytest.mark.extended


@pytest.mark.rotating
def test_writes_go_on_and_the_parents_leader_leads_both_children():
    async def story(made):
        parent = await filled(made)
        before, clock = leader(made, parent), asyncio.get_running_loop()
        await order(made, parent)
        until_time = clock.time() + 1.0
        while (began := clock.time()) < until_time:
            assert await made.put(40)
            assert clock.time() - began < 0.3
        children = [leader(made, child) for child in active(made)]
        assert [child.replica.epoch for child in children] == [before.replica.epoch + 1] * 2
        assert {child.node_of(child.replica.replica) for child in children} == {before.node_of(before.replica.replica)}
        await finished(made, parent)
        assert not any(member.node.transfers.installer.installed for member in made.cluster.nodes)

    run(1, story)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("power_lost", [True, False])
@pytest.mark.parametrize("step", ["copying", "proposed", "children written", "released"])
def test_all_nodes_crash(step, power_lost):
    async def story(made):
        parent = await filled(made)
        hosted = leader(made, parent)
        await order(made, parent)
        reached = {
            "copying": lambda: hosted.partition.observers,
            "proposed": lambda: hosted.splitting.held is not None,
            "children written": lambda: hosted.partition.split,
            "released": lambda: hosted.partition.lineage.released_at,
        }
        assert await until(reached[step], step=0.002), describe(made.cluster)
        if step == "children written":
            await made.write(8)
            assert not any(each.splitting.children_durable for each in replicas(made, parent))
        await asyncio.gather(*(node.crash(power_lost=power_lost) for node in made.cluster.nodes))
        for node in made.cluster.nodes:
            node.start()
        await finished(made, parent)

    with logged_errors() as errors:
        run(2, story)
    assert errors == []


@pytest.mark.rotating
@pytest.mark.parametrize("log_trimmed", [False, True])
def test_a_node_misses_two_generations(log_trimmed):
    async def story(made):
        parent = await filled(made)
        absent = follower_node(made, parent)
        await absent.crash()
        await split(made, parent)
        await split(made, active(made)[0])
        await made.write(700 if log_trimmed else 20)
        await made.rest()
        absent.start()
        await finished(made, parent, 3)

    run(3, story)


def test_a_preferred_leader_takes_over_only_when_it_has_derived_its_state(monkeypatch):
    async def story(made):
        parent = await filled(made)
        late = follower_node(made, parent)
        late_id = late.node.identity.node
        await late.crash()
        await split(made, parent)
        child, clock = active(made)[0], asyncio.get_running_loop()
        assert await until(
            lambda: [each.replica.lacks_state for each in replicas(made, child)] == [False, False], step=0.002
        ), describe(made.cluster)
        assert await until(lambda: any(hosted.serving for hosted in replicas(made, child)), step=0.002), describe(
            made.cluster
        )
        preferred = {child.id: child.replica_on(late_id).replica}
        monkeypatch.setattr(HandOvers, "preferred", lambda _, partition: preferred.get(partition, 0))
        with monkeypatch.context() as slow:
            slow.setattr(LiveCopy, "advance", lambda _: asyncio.sleep(0.5))
            late.start()
            until_time = clock.time() + 25.0
            assert await until(
                lambda: any(hosted.replica.lacks_state for hosted in replicas(made, child)), step=0.002
            ), describe(made.cluster)
            serving = leader(made, child)
            assert not await until(lambda: not serving.serving, until_time - clock.time(), 0.1)
        assert await until(lambda: late.node.hosted(child.id).serving, step=0.002), describe(made.cluster)

    run(10, story, log_keep_seconds=90.0, **SMALL_STORES)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("step", [(Checkpointing, "_take"), (Children, "endow")], ids=["no bases", "no stores"])
def test_a_lagging_parent_keeps_its_rows_while_its_children_need_them(step, monkeypatch):
    async def story(made):
        await made.start((TABLE, "other"))
        await made.write(40)
        (parent,) = active(made)
        late, network = follower_node(made, parent), made.cluster.network
        lagging, may_go_on = late.node.hosted(parent.id), asyncio.Event()

        def delay(owner, name, applies):
            original = getattr(owner, name)

            async def delayed(part, subject, *arguments, **options):
                hosted = getattr(subject, "hosted", subject)
                if hosted in late.hosted_all() and hosted.table_id == parent.table and applies(hosted):
                    await may_go_on.wait()
                return await original(part, subject, *arguments, **options)

            monkeypatch.setattr(owner, name, delayed)

        delay(*step, lambda _: True)
        delay(Installer, "_attempt", lambda hosted: hosted is not lagging)
        await order(made, parent)
        assert await until(lambda: lagging.partition.split is not None, step=0.0002)
        for other in made.cluster.nodes:
            network.cut(late.name, other.name)
        (leading,) = (each for each in made.cluster.nodes if each.node.hosted(parent.id).serving)
        leading.process.call(leader(made, parent).propose, encode_seal(lagging.partition.lineage.seal))  # one it lacks
        async with asyncio.timeout(60):
            while leader(made, parent).replica.first_position <= lagging.replica.last_position + 1:
                item = {"id": {"S": "moves the log on"}, "padding": {"S": "x" * 50_000}}
                await made.client.call("PutItem", {"TableName": "other", "Item": item})
                await asyncio.sleep(0.5)
        assert leader(made, parent).partition.lineage.released_at
        network.mend()
        assert await until(lambda: lagging.replica.wanted_snapshot, 5)
        assert not await until(lambda: lagging.partition.lineage.released_at, 3)
        may_go_on.set()
        await finished(made, parent)

    run(4, story)


def test_a_split_waits_for_disk_space_and_names_the_node():
    async def story(made):
        parent = await filled(made)
        await made.settle()
        tight = follower_node(made, parent)
        half_of_the_need = tight.node.settings.disk_reserve_bytes + tight.hosted_all()[0].store.space().live
        tight.disk.fill(half_of_the_need)
        # The node first shortens its log, in steps that would each be room enough for this small split.
        while await until(lambda: tight.node.space.free in range(half_of_the_need + 1, 1 << 39), 5, step=0.002):
            tight.disk.fill(half_of_the_need)
            assert await until(lambda: tight.node.space.free <= half_of_the_need, step=0.002), describe(made.cluster)
        await order(made, parent)
        assert await until(lambda: leader(made, parent).splitting.report, step=0.002), describe(made.cluster)
        assert leader(made, parent).splitting.report.obstacle.startswith(f"Node {tight.name} lacks disk space")
        assert not await until(lambda: any(each.partition.observers for each in replicas(made, parent)), 3)
        tight.disk.capacity = None
        await finished(made, parent)

    run(4, story)


def test_the_parent_gives_its_space_back_long_before_it_goes():
    async def story(made):
        parent = await filled(made)
        await split(made, parent)

        def file_sizes():
            files = [node.folder.glob(f"partitions*/{parent.id:016x}-*/data.mdb") for node in made.cluster.nodes]
            return [path.stat().st_size for found in files for path in found]

        assert await until(
            lambda: all(hosted.partition.lineage.released_at for hosted in replicas(made, parent)), step=0.002
        ), describe(made.cluster)
        assert await until(
            lambda: len(file_sizes()) == 3 and all(0 < size < 40_000 for size in file_sizes()), step=0.002
        ), describe(made.cluster)
        assert len(replicas(made, parent)) == 3
        for hosted in replicas(made, parent):
            with closing(hosted.store.rows(*ALL)) as rows:
                assert {key[:1] for key, _ in rows} == {layout.META}

    run(5, story, log_keep_seconds=90.0)


@pytest.mark.rotating
def test_a_node_is_replaced_while_its_partition_splits():
    async def story(made):
        for member in made.cluster.auto_admins:
            member._settings = replace(member._settings, replace_after=5.0)
        parent = await filled(made)
        following = next(hosted for hosted in replicas(made, parent) if not hosted.serving)
        await order(made, parent)
        assert await until(lambda: following.partition.observers, step=0.002), describe(made.cluster)
        await next(node for node in made.cluster.nodes if following in node.hosted_all()).crash()
        await finished(made, parent)

    run(6, story, zones=(2, 2, 2))


@pytest.mark.rotating
def test_a_sealed_parent_is_rebuilt_when_a_node_is_lost():
    async def story(made):
        for member in made.cluster.auto_admins:
            member._settings = replace(member._settings, replace_after=5.0)
        parent = await filled(made)
        await split(made, parent)
        assert await until(
            lambda: all(hosted.partition.lineage.released_at for hosted in replicas(made, parent)), step=0.002
        ), describe(made.cluster)
        await next(node for node in made.cluster.nodes if leader(made, parent) in node.hosted_all()).crash()
        assert len(replicas(made, parent)) == 2
        assert await until(
            lambda: sum(bool(hosted.partition.lineage.seal) for hosted in replicas(made, parent)) == 3, step=0.002
        ), describe(made.cluster)
        await finished(made, parent)

    run(7, story, zones=(2, 2, 2), log_keep_seconds=45.0)


@pytest.mark.rotating
def test_children_serve_without_auto_admin():
    async def story(made):
        parent = await filled(made)
        hosted, admin = leader(made, parent), made.cluster.auto_admin
        await order(made, parent)
        assert await until(lambda: hosted.partition.observers, step=0.002), describe(made.cluster)
        await admin.crash()
        assert await until(lambda: hosted.partition.lineage.released_at, step=0.002), describe(made.cluster)
        await asyncio.gather(*(node.crash(power_lost=True) for node in made.cluster.nodes))
        for node in made.cluster.nodes:
            node.start()
        for _ in range(10):
            assert await made.put(40)
        admin.start()
        await finished(made, parent)

    run(7, story)


def test_children_that_auto_admin_never_listed_go_with_their_table(monkeypatch):
    monkeypatch.setattr("trizone.autoadmin.splits.service.with_seals", lambda *_: None)

    async def story(made):
        parent = await filled(made)
        before = set(replicas_of(made.cluster))
        await order(made, parent)
        assert await until(lambda: len(replicas_of(made.cluster)) == len(before) + 2, step=0.002), describe(
            made.cluster
        )
        await made.client.call("DeleteTable", {"TableName": TABLE})
        assert await until(lambda: set(replicas_of(made.cluster)) == before - {parent.id}, step=0.002), describe(
            made.cluster
        )
        assert not made.cluster.failures

    run(8, story)


@pytest.mark.rotating
def test_a_lost_row_is_repaired_and_not_passed_on():
    async def story(made):
        parent = await filled(made)
        await made.rest()
        store = leader(made, parent).store
        damage_row(store, layout.ITEM + next(store.scan(b"", b""))[0], None)
        await order(made, parent)
        await finished(made, parent)

    run(9, story, expected_errors=("not those that were written",))


@pytest.mark.rotating
def test_a_child_that_fails_to_open_is_opened_later():
    async def story(made):
        parent = await filled(made)
        registry = follower_node(made, parent).node.registry
        with patch.object(registry, "_create_store", side_effect=OSError(errno.EIO, "the disk fails")) as create:
            await order(made, parent)
            assert await until(lambda: create.called, step=0.002), describe(made.cluster)
        await asyncio.sleep(0.1)
        assert all("the disk fails" in failure for failure in made.cluster.failures)
        made.cluster.failures.clear()  # the simulation notes each task that raises, although the split handles it
        await finished(made, parent)

    run(1, story)


def test_a_child_whose_empty_store_is_damaged_gets_another():
    async def story(made):
        parent = await filled(made)
        registry = follower_node(made, parent).node.registry
        create_store = registry._create_store

        def create_damaged(partition, replica):
            store = create_store(partition, replica)
            store.row = Mock(side_effect=StoreBroken("a row has an unknown name"))
            return store

        with patch.object(registry, "_create_store", side_effect=create_damaged) as create:
            await order(made, parent)
            await finished(made, parent)
        assert create.call_count == 2

    run(1, story, expected_errors=("is damaged, and is rebuilt",))
