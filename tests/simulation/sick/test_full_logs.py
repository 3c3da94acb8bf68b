"""A log near its bound impairs its node, so that the others take the writes."""

import asyncio
from contextlib import contextmanager
from unittest.mock import patch

import pytest

from tests.simulation.sick.stories import TABLE, run
from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import CheapMutantTests
from tests.support.waiting import until
from trizone.storagenode.impairment.space_pressure import Pressure

pytestmark = pytest.mark.extended

BOUND = 512 << 10
ITEM_BYTES = 16 << 10
SETTINGS = {"log_bytes_max": BOUND, "log_segment_bytes": 32 << 10, "log_keep_seconds": 0.5}


@contextmanager
def untrimmed(member):
    """Keep the node's whole log, as a replica does while its store is verified."""
    with patch.object(member.node.flusher, "trim_before"):
        yield


def leaders(member):
    return sum(each.replica.role == "leader" for each in member.hosted_all())


async def refusals(ward, size, pause_s=0.2):
    """Write so many bytes, and return the messages of the errors."""
    found = []
    for number in range(size // ITEM_BYTES):
        item = {"id": {"S": f"large-{number % 6}"}, "padding": {"S": "x" * ITEM_BYTES}}
        reply = await ward.writer.call_once("PutItem", {"TableName": TABLE, "Item": item})
        found += [str(reply)] if reply is None or reply.error else []
        await asyncio.sleep(pause_s)
    return found


async def one_log_is_full(ward):
    full = max(ward.cluster.nodes, key=leaders)
    with untrimmed(full):
        assert not await refusals(ward, 2 * BOUND), "writes were refused"
        assert (ward.impaired(), leaders(full)) == ({full.name: "full-log"}, 0)
        (shown,) = (await ward.status()).impaired
        assert (shown.node, shown.reason) == (full.name, "full-log")
        assert "of its bound" in shown.detail
        assert "log_bytes_max" in shown.remedy
        elections = ward.elections()
        await ward.write_for(20)
        assert (leaders(full), ward.elections()) == (0, elections)
    assert await until(lambda: not ward.impaired() and leaders(full), 90)


async def leaders_stay_away_without_auto_admin(ward):
    await ward.cluster.auto_admin.crash()
    with untrimmed(full := max(ward.cluster.nodes, key=leaders)):
        assert not await refusals(ward, 2 * BOUND)
        elections = ward.elections()
        await ward.write_for(20)
        assert (leaders(full), ward.elections()) == (0, elections)
    assert await until(lambda: leaders(full), 60)


async def a_burst_passes_the_bound_before_the_leaders_have_left(ward):
    with untrimmed(full := max(ward.cluster.nodes, key=leaders)):
        while full.node.log.size < BOUND * 3 // 4:
            assert not await refusals(ward, ITEM_BYTES)
        assert not ward.impaired()
        assert not await refusals(ward, BOUND // 2, pause_s=0), "writes were refused"
        assert full.node.log.size > BOUND


async def a_leader_stays_for_the_follower_that_it_rebuilds(ward):
    full = max(ward.cluster.nodes, key=leaders)
    led = next(each for each in full.hosted_all() if each.serving)
    follower = next(each for each in led.replica.voters if each != led.replica.replica)
    sending, installing = type(led.replica.sending), type(led.replica.sending).installing_peers
    fetching = property(lambda own: {follower} if own is led.replica.sending else installing.fget(own))
    with untrimmed(full), patch.object(sending, "installing_peers", fetching):
        await refusals(ward, BOUND)
        await asyncio.sleep(3)
        assert (ward.impaired(), led.serving) == ({full.name: "full-log"}, True)
    assert await until(lambda: not (led.serving and ward.impaired()), 5)


async def another_zone_is_down(ward):
    full, down, _ = sorted(ward.cluster.nodes, key=leaders, reverse=True)
    await down.crash()
    await asyncio.sleep(3)
    with untrimmed(full):
        assert not await refusals(ward, 2 * BOUND)


async def all_logs_are_full(ward):
    first, second, third = ward.cluster.nodes
    with untrimmed(first), untrimmed(second), untrimmed(third):
        for _ in range(BOUND // ITEM_BYTES):
            if len(ward.impaired()) < 3:
                await refusals(ward, ITEM_BYTES, pause_s=0.5)
        await asyncio.sleep(1)
        elections = ward.elections()
        await asyncio.sleep(2)
        assert ward.elections() == elections, "the leaders keep moving"
        refused = await refusals(ward, BOUND)
        assert refused, "the logs grow without a bound"
        assert all("larger than log_bytes_max" in each for each in refused)
        assert list(ward.impaired().values()) == ["full-log"] * 3
        await asyncio.sleep(20)
        assert ward.elections() == elections
        assert await ward.count() > ward.written
    assert await until(lambda: not ward.impaired(), 60)
    await ward.put()


def tell(story):
    run(story, settings=SETTINGS)


@pytest.mark.parametrize(
    "story",
    [
        one_log_is_full,
        leaders_stay_away_without_auto_admin,
        a_burst_passes_the_bound_before_the_leaders_have_left,
        a_leader_stays_for_the_follower_that_it_rebuilds,
        another_zone_is_down,
        all_logs_are_full,
    ],
)
def test_writes_stop_only_if_no_healthy_node_can_lead(story):
    tell(story)


MUTANTS = Mutants(lambda _, story: tell(story))
MUTANTS.add(
    "a leader stays with its full log",
    one_log_is_full,
    "writes were refused",
    replaced(Pressure, "successors_for_log", lambda *_: []),
)
MUTANTS.add(
    "a leader moves to another full log",
    all_logs_are_full,
    "keep moving",
    edited(Pressure, "successors_for_log", "not self._peers.is_impaired(hosted.node_of(voter))", "True"),
)


class TestMutants(CheapMutantTests):
    mutants = MUTANTS
