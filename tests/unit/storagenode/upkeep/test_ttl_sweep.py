"""The TTL sweep spares a just-written item once."""

import asyncio

import pytest

from tests.support.builders.node import LoneNode, commit
from tests.support.builders.writes import HostedLeader
from tests.support.samples.partition import put
from tests.support.samples.schemas import NOW, TTL, expiring
from tests.support.simulated.machine import START_OF_TIME, SimulatedClock
from tests.support.simulated.virtual_time import in_virtual_time


async def _keep_committing(hosted):
    while True:
        await asyncio.sleep(0.001)
        commit(hosted)


@pytest.mark.parametrize("rewritten", [False, True])
@in_virtual_time
async def test_an_item_written_already_expired_survives_exactly_one_sweep(rewritten):
    node = LoneNode(clock=SimulatedClock(skew=NOW - START_OF_TIME), ttl_sweep_interval=1.0)
    hosted = node.leader(table=TTL)
    leader = HostedLeader(hosted)
    node.tasks.essential(_keep_committing(hosted))
    leader.decide(put(expiring(1, NOW - 60), operation_id=1000), (NOW - 5) * 1000)
    leader.put(expiring(2, NOW - 60))
    leader.apply()

    await node.upkeep.expiry.sweep(hosted)
    leader.apply()
    assert leader.get("a", 1) is None
    assert leader.get("a", 2) is not None

    if rewritten:
        leader.put(expiring(2, NOW - 30))
        leader.apply()
    await node.upkeep.expiry.sweep(hosted)
    leader.apply()
    assert leader.get("a", 2) is None
