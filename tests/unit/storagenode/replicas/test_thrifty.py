"""A follower waits for its entries only if another one completes the quorum, and waiting saves messages."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from trizone.storagenode.replicas.thrifty import ThriftySending

DELAY, PEER = 0.02, 5


def _delay_of_send(*, other=4, is_ahead=False, round_trip=0.001, large_batches=False):
    async def main():
        loop = asyncio.get_running_loop()
        began, sent = loop.time(), loop.create_future()
        links = {
            other: SimpleNamespace(node=other, round_trip=round_trip),
            PEER: SimpleNamespace(node=PEER, sends_large_batches=large_batches, wake=lambda *_: sent.set_result(None)),
        }
        hosted = Mock(node_of=lambda replica: replica)
        hosted.replica.sending.substitute_for.return_value = other and (other, is_ahead)
        ThriftySending(links.get, DELAY).wake(hosted, PEER)
        await asyncio.wait_for(sent, 1)
        return loop.time() - began

    return run_virtual(main())


@pytest.mark.parametrize("case", [{"other": 4}, {"other": 6, "is_ahead": True}], ids=str)
def test_the_follower_behind_or_on_the_higher_node_waits(case):
    assert _delay_of_send(**case) == pytest.approx(DELAY, abs=0.001)


@pytest.mark.parametrize(
    "case", [{"other": None}, {"other": 6}, {"round_trip": 0.03}, {"large_batches": True}], ids=str
)
def test_any_other_gets_its_entries_at_once(case):
    assert _delay_of_send(**case) == 0
