"""Processes whose `timer_scale` differs or changes never hold two leases at once, and keep their leaders."""

import asyncio
from functools import partial

import pytest

from tests.simulation.harness.replicas import leader, replica
from tests.simulation.harness.snapshot_cluster import run
from tests.simulation.identity.world import run_story, shaped
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.replication.heartbeats import BeatReply
from trizone.replication.timing import Timing

SETTINGS = {"timer_scale": 10.0, "roll_call_seconds": 0.0, "consistent_reads": "lease"}


async def restart_unscaled(members):
    for member in members:
        await member.crash()
        member.configure(timer_scale=1.0)
        member.start()
    assert await until(lambda: all(member.hosted_all() for member in members), 10)


async def cut_off_a_leader_with_a_longer_lease(made, *, hears_of_it):
    await made.start()
    first = leader(made)
    old, others = replica(made, first), [member for member in made.cluster.nodes if member.name != first]
    if hears_of_it:
        epoch = old.replica.epoch
        for member in others:
            await restart_unscaled([member])
            assert not await until(lambda: not old.may_read(), 7), "the lease lapses"
        assert old.replica.epoch == epoch
    for member in others:
        made.cluster.network.cut(first, member.name)
    if not hears_of_it:
        await restart_unscaled(others)
    assert await until(lambda: any(replica(made, each.name).replica.may_write() for each in others), 10)
    assert not old.may_read(), "the old leader reads while the new one writes"


def story(*, hears_of_it):
    return partial(run, 1, partial(cut_off_a_leader_with_a_longer_lease, hears_of_it=hears_of_it), **SETTINGS)


@pytest.mark.extended
@pytest.mark.parametrize("hears_of_it", [True, False])
def test_a_leader_has_only_the_lease_that_its_followers_keep(hears_of_it):
    story(hears_of_it=hears_of_it)()


@pytest.mark.extended
@pytest.mark.parametrize(("scale", "keeps_its_place"), [(1.0, False), (5.0, True)])
def test_a_leader_outlasts_a_pause_only_with_scaled_timers(scale, keeps_its_place):
    async def pause_the_leader(made):
        await made.start()
        first = leader(made)
        others = [member.name for member in made.cluster.nodes if member.name != first]
        for name in others:
            made.cluster.network.cut(first, name)
        await asyncio.sleep(2.5)
        assert all(replica(made, name).replica.role == "follower" for name in others) == keeps_its_place

    run(1, pause_the_leader, timer_scale=scale)


def auto_admin_story(*, hears_of_it):
    @shaped(auto_admins=3)
    async def cut_off_the_leader(site):
        members = site.cluster.auto_admins

        def readers():
            cores = {each: each.service._member.core for each in members if each.up}
            return [each for each, core in cores.items() if core and core.may_read(each.clock.boottime())]

        async def restart(restarted, scale):
            await site.stop(*restarted)
            for member in restarted:
                member.configure(timer_scale=scale, roll_call_seconds=0.0, consistent_reads="lease")
                member.start()

        await restart(members, 10.0)
        assert await until(readers, 60)
        await asyncio.sleep(3)  # both followers promise the long lease
        (old,) = readers()
        others = [member for member in members if member is not old]
        for member in others if hears_of_it else ():
            await restart([member], 1.0)
            assert not await until(lambda: readers() != [old], 14), "the lease lapses"
        for member in others:
            site.network.cut(old.name, member.name)
        if not hears_of_it:
            await restart(others, 1.0)
        assert await until(lambda: any(member.service.serving for member in others), 20)
        assert old not in readers(), "the old leader reads while the new one writes"

    return partial(run_story, 1, cut_off_the_leader)


@pytest.mark.rotating
@pytest.mark.parametrize("hears_of_it", [True, False])
def test_auto_admins_leader_has_only_the_lease_that_its_followers_keep(hears_of_it):
    auto_admin_story(hears_of_it=hears_of_it)()


def with_the_leaders_lease(sequence, unfollowed, lease, *others):
    return BeatReply(sequence, unfollowed, max(lease, 6.0), *others)


MUTANTS = Mutants()
MUTANTS.add(
    "rely on the leader's own lease",
    story(hears_of_it=True),
    "reads while the new one writes|the lease lapses",
    replaced("trizone.storagenode.replicas.links", "BeatReply", with_the_leaders_lease),
)
MUTANTS.add(
    "forget a longer promise at a restart",
    story(hears_of_it=False),
    "reads while the new one writes",
    replaced(Timing, "wait_after_restart", lambda _self, _former: 0.0),
)
MUTANTS.add(
    "rely on the own lease of auto-admin's leader",
    auto_admin_story(hears_of_it=True),
    "reads while the new one writes|the lease lapses",
    replaced("trizone.autoadmin.consensus.peers", "BeatReply", with_the_leaders_lease),
)
MUTANTS.add(
    "forget a longer promise of auto-admin at a restart",
    auto_admin_story(hears_of_it=False),
    "reads while the new one writes",
    replaced(Timing, "wait_after_restart", lambda _self, _former: 0.0),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
