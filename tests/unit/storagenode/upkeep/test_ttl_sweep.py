"""The TTL sweep spares a just-written item once."""

from types import SimpleNamespace

import pytest

from tests.support.samples.partition import Leader, key, put
from tests.support.samples.schemas import NOW, TTL, expiring
from trizone.storagenode.replicas.directory import ReplicaDirectory
from trizone.storagenode.upkeep.ttl import TimeToLive


@pytest.mark.parametrize("rewritten", [False, True])
async def test_an_item_written_already_expired_survives_exactly_one_sweep(rewritten, monkeypatch):
    leader, expired = Leader(table=TTL), []
    hosted = SimpleNamespace(partition=leader.partition, partition_id=1, store=leader.store, owns_keys=True)
    monkeypatch.setattr("trizone.storagenode.upkeep.ttl._expire", lambda _, keys, _now: expired.extend(keys))
    sweeper = TimeToLive(SimpleNamespace(wall=lambda: NOW), ReplicaDirectory(), 1.0)
    leader.decide(put(expiring(1, NOW - 60), operation_id=1000), (NOW - 5) * 1000)
    leader.put(expiring(2, NOW - 60))
    leader.apply()

    await sweeper.sweep(hosted)
    assert expired == [key("a", 1)]

    if rewritten:
        leader.put(expiring(2, NOW - 30))
        leader.apply()
    await sweeper.sweep(hosted)
    assert key("a", 2) in expired
