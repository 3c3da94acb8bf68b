"""The two policies for background tasks, on a virtual clock."""

import asyncio
from itertools import pairwise

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.monitoring.telemetry import process_registry
from trizone.cluster.runtime.tasks import RESTARTS, Tasks


async def fail(error: Exception) -> None:
    raise error


async def test_an_essential_failure_ends_all_tasks_and_is_raised(caplog):
    async def fails_too() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            raise OSError("a consequence")

    tasks = Tasks()
    others = [tasks.essential(fails_too()), tasks.restarting("idle", asyncio.Event().wait)]
    tasks.essential(fail(KeyError("the cause")))
    with pytest.raises(KeyError, match="the cause"):
        await tasks.wait()
    assert all(task.done() for task in others)
    assert "the cause" in caplog.text
    assert "a consequence" in caplog.text


async def test_nothing_begins_once_the_tasks_stop():
    tasks, begun = Tasks(), []

    async def work(name: str) -> None:
        begun.append(name)

    async def late() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            tasks.essential(work("while they stop"))

    tasks.essential(late())
    await tasks.essential(work("before"))
    await tasks.stop()
    tasks.restarting("late", lambda: work("after"))
    await tasks.wait()
    assert begun == ["before"]


def test_pauses_double_up_to_a_limit_and_start_over_after_a_long_run(caplog):
    starts = []

    async def work() -> None:
        starts.append(asyncio.get_running_loop().time())
        if len(starts) == 10:
            await asyncio.sleep(60)
        if len(starts) <= 10:
            raise ValueError("a bug")

    async def main() -> float | None:
        await Tasks().restarting("doubling", work)
        return process_registry().get_sample_value("trizone_task_restarts_total", {"task": "doubling"})

    RESTARTS.pop("doubling", None)
    assert run_virtual(main()) == 10
    assert [b - a for a, b in pairwise(starts)] == pytest.approx([0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10, 60.1])
    assert caplog.text.count("ValueError: a bug") == 10


def test_a_task_that_fails_while_it_is_cancelled_stays_down():
    async def main() -> int:
        tasks, runs = Tasks(), asyncio.Queue()

        async def work() -> None:
            runs.put_nowait(None)
            try:
                await asyncio.Event().wait()
            finally:
                raise ValueError("while cleaning up")

        tasks.restarting("cleaning", work)
        await runs.get()
        await tasks.stop()
        return runs.qsize()

    assert run_virtual(main()) == 0
