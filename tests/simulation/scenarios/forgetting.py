"""A node's disk loses its newest writes, which perhaps only one other node, the *holder*, has."""

import asyncio
from dataclasses import dataclass
from random import Random
from unittest.mock import patch

from tests.simulation.faults.lost_writes import LOSSES, damage_newest_segment, roll_back
from tests.simulation.harness.copies import DiskImage
from tests.simulation.harness.replicas import follower, leader
from tests.simulation.harness.snapshot_cluster import SMALL_STORES, run
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints

ROLLBACK = "older disk"
SAVED_SECONDS, BEYOND_THE_WAIT = 2.5, 10.0


@dataclass(frozen=True)
class Case:
    """`evidence` says who, beside the holder, can prove the loss: "own count", "peer", "auto-admin" or "nobody"."""

    damage: str = ROLLBACK
    evidence: str = "nobody"
    holder_returns_after: float = BEYOND_THE_WAIT
    victim_leads: bool = False
    third_lags: bool = True
    power_lost: bool = True
    writes: int = 5
    takes_checkpoints: bool = True
    """Whether a checkpoint may cover the lost writes. One that is ahead of its log proves the loss too."""


def case_of(seed):
    """Without evidence, the promise holds if the holder returns within the wait."""
    random = Random(seed)
    damage = random.choice((ROLLBACK, random.choice(LOSSES)))
    evidence = random.choice(("peer", "auto-admin", "nobody") if damage == ROLLBACK else ("own count", "nobody"))
    absence = random.uniform(0, 3 if evidence == "nobody" else BEYOND_THE_WAIT)
    chances = (random.random() < chance for chance in (0.5, 0.8, 0.7))
    return Case(damage, evidence, absence, *chances, writes=random.choice((1, 5, 40)))


async def lose_newest_writes(world, case):
    """Returns the victim, the holder and the third node, all of them down."""
    cluster = world.cluster
    await world.start()
    await world.write(3)
    await asyncio.sleep(SAVED_SECONDS)
    holder, victim = [world.node(name(world)) for name in (leader, follower)][:: -1 if case.victim_leads else 1]
    (third,) = (node for node in cluster.nodes if node not in (holder, victim))
    if case.evidence != "auto-admin":
        await cluster.auto_admin.crash()
    older = DiskImage(victim)
    if case.evidence == "peer":
        await world.write(1)
        await asyncio.sleep(SAVED_SECONDS)
    if case.third_lags:
        await third.crash(power_lost=True)
    with patch.object(Checkpoints, "may_begin", case.takes_checkpoints and Checkpoints.may_begin):
        await world.write(case.writes)
        await asyncio.sleep(0 if case.evidence == "nobody" else SAVED_SECONDS)
        await asyncio.gather(*(each.crash(power_lost=case.power_lost) for each in (*cluster.nodes, cluster.auto_admin)))
    if case.damage == ROLLBACK:
        roll_back(victim, older)
    else:
        damage_newest_segment(victim, case.damage, cluster.random("damage"))
    return victim, holder, third


def run_case(seed, case, **settings):
    """Raises AssertionError if an acknowledged write is lost."""

    async def story(world):
        victim, holder, third = await lose_newest_writes(world, case)
        for member in (victim, third, world.cluster.auto_admin):
            member.start()
        await asyncio.sleep(case.holder_returns_after)
        holder.start()
        await asyncio.sleep(BEYOND_THE_WAIT)
        # A holder whose store shows that the writes were committed stops, and does not let the others overwrite them.
        assert "LogContradicted" not in str(world.cluster.failures), "acknowledged items are lost"
        assert (holder.up, third.up) == (True, True), "an intact node has stopped"
        world.cluster.start()
        await world.settle()
        (hosted,) = third.hosted_all()
        assert hosted.partition.applied.items == len(world.acknowledged), "acknowledged items are lost"
        await world.check_items()
        world.check()

    run(seed, story, **settings, **SMALL_STORES)
