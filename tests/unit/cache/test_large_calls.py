"""The cache converts large items in short steps, whichever call carries them."""

import asyncio
from itertools import count
from types import SimpleNamespace

import pytest

from bench.cost.bytecodes import BytecodeCounter
from tests.support.fakes.dax import GREETING, ITEM, KEY, OneItemBackend, Peer, call, decoded
from trizone.cache.cache import DaxCache
from trizone.cache.wire.cbor import NUMBER_SET, Tagged, write
from trizone.cache.wire.values import list_id
from trizone.cluster.runtime.step_runner import StepRunner

NUMBERS = range(12_000)
# An attribute as a client sends it, and as the router does.
SHAPES = {
    "list": (list(NUMBERS), {"L": [{"N": str(each)} for each in NUMBERS]}),
    "set": (Tagged(NUMBER_SET, list(NUMBERS)), {"NS": [str(each) for each in NUMBERS]}),
    "maps": ([{"a": each} for each in NUMBERS[::2]], {"L": [{"M": {"a": {"N": str(each)}}} for each in NUMBERS[::2]]}),
}
PATH = [18, "v"]
PATHS = write([1, [PATH]])
GET = call("GetItem", b"table", KEY, None)
# Each function takes the attribute, and returns calls of which the last is measured.
CALLS = {
    "get": lambda _: [GET],
    "cached projection": lambda _: [GET, call("GetItem", b"table", KEY, {0: PATHS})],
    "scan": lambda _: [call("Scan", b"table", None)],
    "filter": lambda value: [call("Scan", b"table", {10: write([1, [0, PATH, [17, 0]], [value]])})],
    "batch": lambda _: [call("BatchGetItem", {"table": [False, PATHS, [KEY]]}, None)],
    "transaction": lambda _: [call("TransactGetItems", [b"table"], [KEY], [None], None)],
    "put": lambda value: [call("PutItem", b"table", KEY, write(list_id(["v"]), value), {7: 2})],
    "batch of puts": lambda value: [call("BatchWriteItem", {"table": [KEY, write(list_id(["v"]), value)]}, None)],
    "update": lambda value: [call("UpdateItem", b"table", KEY, {8: write([1, [[19, PATH, [17, 0]]], [value]]), 7: 5})],
}
TURN_BYTECODES_MAX = 700_000
"""They take about 10 ms. Converting one of the shapes at once takes over a million."""
CASES = [*((name, shape) for name in ("get", "put") for shape in SHAPES), *((name, "list") for name in CALLS)]


@pytest.mark.parametrize(("name", "shape"), dict.fromkeys(CASES))
async def test_a_large_value_takes_short_turns_and_arrives_whole(name, shape, monkeypatch):
    sent, stored = SHAPES[shape]
    monkeypatch.setitem(ITEM, "v", stored)
    ticks = count()
    clock = SimpleNamespace(boottime=lambda: next(ticks) * 0.0015)  # a turn has one or two steps
    times = {"record_ttl_s": 9, "query_ttl_s": 9, "refresh_delay_s": 9}
    peer = Peer(DaxCache(OneItemBackend(), lambda: 0.0, StepRunner(clock), bytes_max=8 << 20, **times))
    *earlier, last = CALLS[name](sent)
    await peer.send(GREETING + b"".join(earlier))
    peer.received.clear()

    sending, turns = asyncio.create_task(peer.send(last, piece=len(last))), []
    while not sending.done():
        with (counter := BytecodeCounter()).counting():
            await asyncio.sleep(0)
        turns.append(counter.by_function().total())
    await sending

    assert max(turns) < TURN_BYTECODES_MAX < sum(turns)
    assert decoded(bytes(peer.received))[0] == []
    assert name == "batch of puts" or write(sent) in peer.received
