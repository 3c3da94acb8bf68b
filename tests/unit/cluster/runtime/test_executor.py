"""Blocking work in threads: its results, its errors, its order and its end."""

import asyncio
import threading
import time
from collections.abc import AsyncIterator
from functools import partial

import pytest

from trizone.cluster.runtime.executor import ThreadExecutor


@pytest.fixture
async def executor() -> AsyncIterator[ThreadExecutor]:
    made = ThreadExecutor("test")
    yield made
    await asyncio.to_thread(made.close)


async def test_work_is_done_in_another_thread_and_in_order(executor: ThreadExecutor) -> None:
    done: list[int] = []

    def work(number: int) -> str:
        done.append(number)
        return threading.current_thread().name

    names = await asyncio.gather(*(executor.run(partial(work, number)) for number in range(20)))
    assert set(names) == {"test_0"}
    assert done == list(range(20))


@pytest.mark.parametrize("error", [ValueError("no"), SystemExit(3)], ids=["error", "exit"])
async def test_an_error_of_the_work_is_raised_where_it_is_awaited(
    executor: ThreadExecutor, error: BaseException
) -> None:
    def fail() -> None:
        raise error

    with pytest.raises(type(error)) as raised:
        await executor.run(fail)
    assert raised.value is error
    assert await executor.run(lambda: "goes on") == "goes on"


async def test_work_that_nobody_waits_for_any_more_does_not_begin(executor: ThreadExecutor) -> None:
    let, done = threading.Event(), set[str]()
    first = asyncio.create_task(executor.run(let.wait))
    second = asyncio.create_task(executor.run(partial(done.add, "second")))
    await asyncio.sleep(0)
    second.cancel()
    await asyncio.gather(second, return_exceptions=True)
    let.set()
    assert await first
    await executor.run(partial(done.add, "third"))
    assert done == {"third"}


async def test_closing_waits_for_what_was_begun_and_takes_no_more() -> None:
    executor, done = ThreadExecutor("test", threads=2), list[int]()

    def work(number: int) -> None:
        time.sleep(0.01)  # longer than it takes to close without waiting
        done.append(number)

    works = [asyncio.create_task(executor.run(partial(work, number))) for number in range(4)]
    await asyncio.sleep(0)
    await asyncio.to_thread(executor.close)
    assert sorted(done) == [0, 1, 2, 3]
    await asyncio.gather(*works)
    with pytest.raises(RuntimeError, match="ended"):
        await executor.run(lambda: None)
