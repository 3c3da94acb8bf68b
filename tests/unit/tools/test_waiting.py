"""The helpers with which tests wait."""

import asyncio

import pytest

from tests.support.simulated.virtual_time import in_virtual_time
from tests.support.waiting import eventually, eventually_async, until


async def test_a_wait_returns_the_first_true_result():
    results = iter([0, "first", None, "second", [], "third"])
    assert eventually(lambda: next(results)) == "first"
    assert await eventually_async(lambda: next(results)) == "second"
    assert await eventually_async(lambda: asyncio.sleep(0, next(results))) == "third"


async def test_a_timeout_shows_what_was_expected_and_seen():
    with pytest.raises(AssertionError, match=r"still not: a table; seen: \[\]"):
        eventually(list, "a table", timeout=0)
    with pytest.raises(AssertionError, match="still not: a table; seen: 'CREATING'"):
        await eventually_async(list, "a table", "CREATING", timeout=0)


@in_virtual_time
async def test_a_virtual_wait_ends_with_its_condition_or_at_its_limit():
    now = asyncio.get_running_loop().time
    assert (await until(lambda: now() >= 3, 10, step=1), now()) == (True, 3)
    assert (await until(lambda: False, 10, step=1), now()) == (False, 13)
