"""Locked replicas take turns in replaying their deferred entries, or fetch a state instead."""

import asyncio

from msgspec.structs import replace

from tests.support.builders.node import LoneNode, receive
from tests.support.fakes.router import ManualClock
from tests.support.samples.partition import TABLE, Leader, item
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.net.transport import TransportError
from trizone.dynamo.table import DataKey, TableKeys
from trizone.storagenode.state.locked import LockedMachine
from trizone.storagenode.upkeep.locking import CHECK_SECONDS, STEP_SECONDS

ENCRYPTED = replace(TABLE, encryption=TableKeys("id", "master", {}, (DataKey(1, b"wrapped"),)))


def store_with_deferred_writes():
    leader = Leader()
    for number in range(5):
        leader.put(item("a", number))
    LockedMachine(leader.store).apply(leader.log[-5:])
    return leader.store


@in_virtual_time
async def test_a_long_replay_keeps_no_other_replica_waiting(monkeypatch):
    node = LoneNode(clock=ManualClock())
    replicas = [node.follower(number, store=store_with_deferred_writes()) for number in (1, 2, 3)]
    replay_some = LockedMachine.replay_some

    def long_step(machine):
        node.clock.now += 2 * STEP_SECONDS
        return replay_some(machine)

    monkeypatch.setattr("trizone.storagenode.state.locked.STEP_ENTRIES", 1)
    monkeypatch.setattr(LockedMachine, "replay_some", long_step)
    assert [node.upkeep.locking._look() for _ in range(6)] == [0.0] * 6
    assert [hosted.store.applied().items for hosted in replicas] == [2, 2, 2]


@in_virtual_time
async def test_the_start_and_the_end_of_a_fetch_are_reported():
    async def time_out(_address, _method, _message, timeout_s, _to):
        await asyncio.sleep(timeout_s)
        raise TransportError("no answer")

    node = LoneNode(log_bytes_max=100_000)
    node.transport.call = time_out
    hosted = node.follower()
    hosted.want_schema(ENCRYPTED)
    touched = node.replicas.watchlist(lambda _: False)
    node.tasks.essential(node.upkeep.locking.run())
    for _ in range(2):
        receive(hosted, bytes(200_000))
        touched()
        await node.run_for(CHECK_SECONDS * 0.9)
    assert hosted.lifecycle.store_state.is_fetching
    assert touched() == [hosted]
    await node.run_for(60)  # the leader never answers
    assert not hosted.lifecycle.store_state.is_fetching
    assert touched() == [hosted]
