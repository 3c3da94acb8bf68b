"""After a crash by a signal, a node checks the pages of its only copies while it listens and votes."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.custody.driver import CONSTANTS, KEYS, SEED, SETTINGS, Scene
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.simulation.swarm.thresholds import lowered
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from trizone.cluster.replica_problems import ReplicaProblem
from trizone.storagenode import starting
from trizone.storagenode.control.replica_reports import problem_of
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.replicas.health import Damage, Found
from trizone.storagenode.storage import stop_files
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.upkeep import reopening
from trizone.storagenode.upkeep.reopening import Reopening

pytestmark = pytest.mark.extended

TINY = "tiny"
TINY_KEY = {"id": {"S": "only"}}
LARGE_ITEMS = 300


class Checks:
    """Records what the nodes do with their closed stores. The check of a large one lasts while `is_slow`."""

    def __init__(self, scene):
        self.is_slow, self.walks, self.damaged = True, 0, set()
        self.checked, self.opened = [], []  # the ids of the stores
        self._scene = scene
        self.large, self.tiny = ({each: ids_of(each, table) for each in scene.nodes} for table in (TABLE, TINY))

    @contextmanager
    def watching(self):
        verify, walk, open_store = Reopening._verify, reopening.require_whole, LmdbStores.open
        check = LmdbStores.matches_table

        async def slow(own, hosted, reopened):
            if (hosted.partition_id, hosted.replica.replica) in self.large.values():
                await self._scene.wait(lambda: not self.is_slow, 600.0, step=0.1)
            return await verify(own, hosted, reopened)

        def checking(stores, *ids):
            self.checked.append(ids)
            if ids in self.damaged:
                raise StoreBroken("page 7 is bad")
            return check(stores, *ids)

        def opening(stores, *ids):
            self.opened.append(ids)
            return open_store(stores, *ids)

        async def walking(*given):
            self.walks += 1
            await walk(*given)

        for member in self._scene.nodes:
            member.stores_are_damaged = True  # or the harness checks the pages too
        with (
            patch.object(Reopening, "_verify", slow),
            patch.object(reopening, "require_whole", walking),
            patch.multiple(LmdbStores, matches_table=checking, open=opening),
        ):
            yield

    def require_untouched(self, ids):
        assert ids not in self.checked, "the start has read a large store"
        assert ids not in self.opened, "an unchecked store was opened"


def ids_of(member, table):
    (hosted,) = member.hosted_of(table)
    return hosted.partition_id, hosted.replica.replica


def tell(story):
    async def main(world):
        scene = Scene(world, None)
        await world.start((TABLE, TINY))
        await world.client.call("PutItem", {"TableName": TINY, "Item": TINY_KEY})
        await world.write(LARGE_ITEMS, keys=LARGE_ITEMS)
        await scene.wait_for_all(lambda node: all(has_relied(each) for each in node.hosted_all()))
        await asyncio.sleep(stop_files.STEADY_SECONDS)
        with (checks := Checks(scene)).watching():
            await story(scene, checks)
            checks.is_slow = False
            await scene.wait_for_all(lambda node: all(each.may_serve for each in node.hosted_all()), 60.0)
        await world.settle(60.0)
        world.check()
        await world.check_items()

    with lowered(CONSTANTS):
        run(SEED, main, expected_errors=("",), **SETTINGS)


def has_relied(hosted):
    return (checkpoints := hosted.store.checkpoints) is not None and checkpoints.base_position > 0


async def passes(scene, checks, member):
    checks.is_slow = False
    await scene.wait(lambda: scene.replica(member).may_serve)


async def the_node_votes_while_it_checks(scene, checks):
    crashed, gone, _ = scene.nodes
    await scene.abort(crashed)
    checks.require_untouched(checks.large[crashed])
    await asyncio.sleep(2)
    await scene.stop(gone)
    assert await scene.world.put(KEYS)
    assert problem_of(scene.replica(crashed)) is ReplicaProblem.REPLAYING
    await passes(scene, checks, crashed)
    assert checks.large[crashed] in checks.checked
    assert not checks.walks, "the rows were walked"
    assert not crashed.node.upkeep.repairs.repaired
    await scene.start(gone)


async def repeated_kills_count_as_a_crash(scene, checks):
    member = scene.nodes[0]
    for _ in range(stop_files.UNSTEADY_MAX + 1):
        checks.opened.clear()
        await scene.abort(member, b"")
    checks.require_untouched(checks.large[member])
    await passes(scene, checks, member)
    assert checks.large[member] in checks.checked
    assert not checks.walks


async def small_tables_serve_first(scene, _checks):
    await scene.on_each(scene.abort)
    await asyncio.sleep(3)
    assert all(each.hosted_of(TINY)[0].may_serve for each in scene.nodes), "a small store waits for a large one"
    reply = await scene.world.client.call("GetItem", {"TableName": TINY, "Key": TINY_KEY, "ConsistentRead": True})
    assert reply.body == {"Item": TINY_KEY}


async def an_interrupted_check_goes_on(scene, checks):
    member = scene.nodes[0]
    await scene.abort(member)
    for power_lost in (False, True):
        await asyncio.sleep(2)
        await scene.stop(member, power_lost=power_lost)
        await scene.start(member)
        checks.require_untouched(checks.large[member])
        if not power_lost:  # a power cut may bring the tracebacks back
            await asyncio.sleep(2)
            assert checks.checked.count(checks.tiny[member]) == 1
    await passes(scene, checks, member)
    assert not checks.walks


async def a_damaged_store_is_replaced_without_being_opened(scene, checks):
    member = scene.nodes[0]
    checks.is_slow, checks.damaged = False, {checks.large[member]}
    await scene.abort(member)
    await scene.wait(lambda: member.node.upkeep.repairs.repaired)
    assert checks.large[member] not in checks.opened
    assert member.node.upkeep.repairs.repaired == 1


async def a_crash_does_not_soften_an_earlier_doubt(scene, checks):
    member = scene.nodes[0]
    member.process.call(scene.replica(member).events.damaged, scene.replica(member), Damage.ROW, "a bit flipped")
    await asyncio.sleep(1)
    await scene.abort(member)
    await passes(scene, checks, member)
    assert checks.walks == 1


async def a_diverged_store_is_checked_too(scene, checks):
    member = scene.nodes[0]
    member.process.call(scene.replica(member).lifecycle.change_health, Found(Damage.DIVERGED, "it differs"))
    await asyncio.sleep(1)
    await scene.abort(member)
    checks.require_untouched(checks.large[member])


MUTANTS = Mutants(lambda _, story: tell(story))
MUTANTS.add(
    "the start forgets which stores are unchecked",
    an_interrupted_check_goes_on,
    "an unchecked store was opened",
    edited(starting, "_require_replay", "if ids in unchecked", "if False"),
)
MUTANTS.add(
    "the largest store comes first",
    small_tables_serve_first,
    "waits for a large one",
    replaced(LmdbStores, "file_bytes", lambda *given, size=LmdbStores.file_bytes: -size(*given)),
)


@pytest.mark.parametrize(
    "story",
    [
        the_node_votes_while_it_checks,
        repeated_kills_count_as_a_crash,
        small_tables_serve_first,
        an_interrupted_check_goes_on,
        a_damaged_store_is_replaced_without_being_opened,
        a_crash_does_not_soften_an_earlier_doubt,
        a_diverged_store_is_checked_too,
    ],
)
def test_a_crash_costs_only_the_unchecked_stores(story):
    tell(story)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
