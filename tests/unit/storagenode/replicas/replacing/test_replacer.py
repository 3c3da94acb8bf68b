"""The rules that all replacements of a store share."""

import asyncio

import pytest

from tests.support.builders.node import LoneNode, receive
from tests.support.samples.partition import leader_with_an_item
from tests.support.simulated.virtual_time import in_virtual_time
from tests.support.stored_rows import stored_rows
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.replacer import Replacement, has_room
from trizone.storagenode.replicas.replacing.state import StoreState
from trizone.storagenode.storage.swap import Staged

IDLE = StoreState()
FETCHING = IDLE.fetching(is_fetching=True)
RECORDED = FETCHING.begin(Cause.PEER).record()
INVALID = {
    "two builds": lambda: IDLE.begin(Cause.REPAIR).begin(Cause.COMPACTION),
    "a swap without the lock": lambda: IDLE.swap(Cause.REPAIR),
    "a swap in another's turn": lambda: IDLE.begin(Cause.REPAIR).swap(Cause.PARENT),
    "two swaps": lambda: IDLE.begin(Cause.REPAIR).swap(Cause.REPAIR).swap(Cause.REPAIR),
    "an installation without a fetch": lambda: IDLE.begin(Cause.PEER),
    "an installation without a record": lambda: FETCHING.begin(Cause.PEER).swap(Cause.PEER),
    "a record of an overtaken build": lambda: FETCHING.begin(Cause.PEER).swap(Cause.CHILD).record(),
    "a child after the record": lambda: RECORDED.swap(Cause.CHILD),
    "the end of a fetch during its installation": lambda: RECORDED.fetching(is_fetching=False),
    "two fetches": lambda: FETCHING.fetching(is_fetching=True),
    "an end without a beginning": IDLE.end,
}


@pytest.mark.parametrize("name", INVALID)
def test_an_invalid_transition_stops_the_node(name):
    with pytest.raises(AssertionError):
        INVALID[name]()


def follower():
    node = LoneNode(disk_reserve_bytes=1000)
    hosted = node.follower()
    receive(hosted, *[entry.payload for entry in leader_with_an_item().log[1:]])
    node.write_log()
    return node, hosted


def start_copy(node, hosted, cause, build_s=0):
    async def build():
        stores, ids = node.parts.stores, (hosted.partition_id, hosted.replica.replica)
        generation = stores.stage(*ids)
        generation.append_rows(sorted(stored_rows(hosted.store).items()))
        await asyncio.sleep(build_s)
        (store := generation.open()).prove()
        return Staged(generation, store)

    return asyncio.create_task(node.parts.replacer.replace(hosted, Replacement(cause, build, lambda: True)))


@pytest.mark.parametrize("cause", [Cause.REPAIR, Cause.COMPACTION, Cause.ENCRYPTION, Cause.PARENT])
@pytest.mark.parametrize(
    ("event", "swapped"),
    [
        ("nothing", set(Cause)),
        ("a drop", set()),
        ("a child's state", set()),
        ("an entry", {Cause.REPAIR}),
        ("a feed's read", {Cause.REPAIR, Cause.PARENT}),
    ],
)
@in_virtual_time
async def test_the_last_check_sees_what_happened_during_the_build(cause, event, swapped):
    node, hosted = follower()
    replacing = start_copy(node, hosted, cause, build_s=2)
    await node.run_for(1)
    match event:
        case "a drop":
            node.drop(hosted)
        case "a child's state":
            assert await start_copy(node, hosted, Cause.CHILD)
        case "an entry":
            receive(hosted, leader_with_an_item().log[1].payload)
            node.write_log()
        case "a feed's read":
            hosted.lifecycle.unverified_copies.add(node)
    assert await replacing == (cause in swapped)
    assert hosted.lifecycle.store_state == IDLE


@pytest.mark.parametrize(
    ("size", "refused"),
    [
        (200, ""),
        (201, "ENCRYPTION"),
        (601, "PEER COMPACTION ENCRYPTION CHILD"),
        (1201, "PEER COMPACTION ENCRYPTION CHILD"),
    ],
)
async def test_causes_take_their_share_of_the_reserve(size, refused):
    node, _ = follower()
    node.space.free = 1200
    assert [cause.name for cause in Cause if not has_room(node.space, cause, size)] == refused.split()
