"""The copies of stacks in the latest state, while the archive or their key is away."""

import asyncio
from base64 import b64encode

import pytest

from tests.simulation.archive.stories import problems, run, watch
from tests.simulation.harness.keys import DEFAULT_KEY, OTHER_KEYS
from tests.simulation.scenarios.histories import TABLE
from tests.support.builders.router import request_context
from tests.support.encrypted_tables import under
from tests.support.simulated.machine import SeededRandom
from tests.support.waiting import until
from trizone.autoadmin.archive import stack_archiver
from trizone.cluster.archive.catalog_copy import read_latest
from trizone.cluster.internal_rows import InternalRows
from trizone.cluster.objects.store import StoreFullError
from trizone.cluster.stack_rows import STACK_PREFIX, STACKS

pytestmark = pytest.mark.extended


async def store_stacks(copy, **bodies):
    """Write the rows as a router does. The archive does not look into them."""
    router, random = copy.cluster.routers[0], SeededRandom(next(copy.world.numbers))
    parts = {"catalog": router.router.catalog, "executor": router.router.executor}
    rows = InternalRows(request_context(**parts, clock=copy.world.clock, random=random), STACKS, "group", STACKS)

    async def write():
        await rows.create_table()
        for name, body in bodies.items():
            await rows.put(STACK_PREFIX + name, {"body": {"B": b64encode(body).decode()}})

    await router.process.start(write())


async def await_latest(copy, *stacks, lacks_stacks=False):
    async def has_them():
        latest = await read_latest(copy.world.store, copy.root.name)
        return (latest.stacks, latest.lacks_stacks) == (stacks, lacks_stacks)

    assert await until(has_them, 60, step=0.2)


def refuse_stack(copy, name):
    """Refuse the stack's uploads. Return a list of those, and a list whose clearing ends this."""
    refused, full = [], [True]

    async def refuse(key):
        if full and f"/stacks/{name}." in key:
            refused.append(key)
            raise StoreFullError("The disk is full")

    watch(copy.world.store, "put", refuse)
    return refused, full


def test_the_latest_state_says_that_a_full_disk_keeps_a_stack_out():
    async def story(copy, _objects):
        await copy.note_moment()
        await store_stacks(copy, first=b"1")
        await await_latest(copy, "first")
        _, full = refuse_stack(copy, "second")
        await store_stacks(copy, second=b"2")
        await await_latest(copy, "first", lacks_stacks=True)
        assert "changes of stacks are not archived" in problems(copy)
        full.clear()
        await await_latest(copy, "first", "second")

    run(story)


def test_locked_stacks_stay_in_the_latest_state_and_hold_up_no_table():
    async def story(copy, _objects):
        await copy.call("UpdateTable", TableName=TABLE, SSESpecification=under(OTHER_KEYS[0]))
        await copy.note_moment()
        await store_stacks(copy, first=b"1")
        await await_latest(copy, "first")
        copy.cluster.keys.disabled = {DEFAULT_KEY}
        await await_latest(copy, "first", lacks_stacks=True)
        await copy.fail_over()
        await copy.write()
        await copy.back_up()
        await await_latest(copy, "first", lacks_stacks=True)
        copy.cluster.keys.mend()
        await await_latest(copy, "first")

    run(story, encrypted=True)


@pytest.mark.rotating
def test_stacks_are_read_no_faster_while_an_upload_keeps_failing(monkeypatch):
    async def story(copy, _objects):
        await copy.note_moment()
        refused, _ = refuse_stack(copy, "last")
        await store_stacks(copy, big=bytes(1_000), last=b"1")
        await asyncio.sleep(25)
        assert len(refused) == 2

    monkeypatch.setattr(stack_archiver, "READ_BYTES_PER_SECOND", 100)
    run(story)
