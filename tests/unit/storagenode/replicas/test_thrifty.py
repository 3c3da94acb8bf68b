"""A follower waits for its entries only if another one completes the quorum, and waiting saves messages."""

import asyncio
from unittest.mock import patch

import pytest

from tests.support.builders.node import LoneNode, acknowledge, replica_id
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.storagenode.replicas.links import PeerLink
from trizone.storagenode.replicas.thrifty import ThriftySending
from trizone.storagenode.state.commands.indexes import encode_read

DELAY = 0.02


@in_virtual_time
async def _delay_of_send(*, to=3, other_follows=True, is_ahead=False, round_trip=0.001, large_batches=False):
    """Return how long a new entry waits before it is offered to the follower on node `to`."""
    node = LoneNode()
    hosted = node.leader()
    other = replica_id(2 if to == 3 else 3)
    acknowledge(hosted, peer=replica_id(3))
    if is_ahead:
        hosted.propose(encode_read({}))
        hosted.replica.sending.append_for(other, 1 << 20)
        acknowledge(hosted, peer=other)
    hosted.propose(encode_read({}))
    if not other_follows:
        hosted.replica.sending.lane_broken(other)
    link = node.peers.link(to)
    link.sends_large_batches = large_batches
    sent = asyncio.Event()
    link.wake = lambda *_: sent.set()
    with patch.object(PeerLink, "round_trip", property(lambda each: 0.0 if each is link else round_trip)):
        ThriftySending(node.peers.link, DELAY).wake(hosted, replica_id(to))
    await asyncio.wait_for(sent.wait(), 1)
    return node.clock.boottime()


@pytest.mark.parametrize("case", [{"to": 3}, {"to": 2, "is_ahead": True}], ids=str)
def test_the_follower_behind_or_on_the_higher_node_waits(case):
    assert _delay_of_send(**case) == pytest.approx(DELAY, abs=0.001)


@pytest.mark.parametrize(
    "case", [{"other_follows": False}, {"to": 2}, {"round_trip": 0.03}, {"large_batches": True}], ids=str
)
def test_any_other_gets_its_entries_at_once(case):
    assert _delay_of_send(**case) == 0
