"""Eventually consistent reads use a replica that leaves its partition only when the others fail."""

from dataclasses import replace

import pytest

from tests.support.fakes.router import ONES, ZERO, Refusal, partition, refused, settle, silent, topology
from tests.unit.cluster.requests.executors import TABLE, Make, World
from trizone.cluster.catalog.partition_record import DropOrder, Partition
from trizone.cluster.requests.routing import Routes
from trizone.cluster.wire import storage_pb2

STEADY = partition(1, ZERO, ONES, preferred=1)
FIRST_LEAVES = replace(STEADY, leaving=(11,))
FIRST_HAS_LEFT = replace(STEADY, replicas=STEADY.replicas[1:], dropping=(DropOrder(11, 1, 4),))
FAILURES = pytest.mark.parametrize("failure", [silent, refused(Refusal.NOT_READY)], ids=["silent", "refusing"])


def publish(world: World, record: Partition) -> None:
    world.catalog.topology = topology(world.nodes.addresses, (TABLE,), (record,), version=2)


@pytest.mark.parametrize("record", [FIRST_LEAVES, FIRST_HAS_LEFT], ids=["leaving", "dropping"])
async def test_a_read_passes_over_the_last_known_leader(make: Make, record: Partition) -> None:
    world = make()
    world.put()
    await settle()
    publish(world, record)
    world.get()
    await settle()
    assert world.nodes.counts() == (1, 1, 0)


async def test_a_write_still_goes_to_a_leaving_leader(make: Make) -> None:
    world = make()
    publish(world, FIRST_LEAVES)
    world.put()
    await settle()
    assert world.nodes.counts() == (1, 0, 0)


@FAILURES
async def test_a_retry_and_the_next_read_pass_over_a_leaving_replica(make: Make, failure) -> None:
    world = make(n1=failure)
    publish(world, replace(STEADY, leaving=(12,)))
    for _ in range(2):
        world.get()
        await world.pass_time(0.7)
    assert world.nodes.counts()[1:] == (0, 2)


@FAILURES
async def test_a_leaving_replica_answers_when_no_other_does(make: Make, failure) -> None:
    world = make(n2=failure, n3=failure)
    publish(world, FIRST_LEAVES)
    world.get()
    await world.pass_time(3.0, step=0.02)
    assert isinstance(world.only, storage_pb2.Reply)


def test_a_log_replica_takes_no_reads_from_a_leaving_one() -> None:
    first, second, third = STEADY.replicas
    record = replace(FIRST_LEAVES, replicas=(first, replace(second, log_only=True), third))
    assert Routes().staying_node(record, chosen=1, tried=0, now=0.0) == 3
