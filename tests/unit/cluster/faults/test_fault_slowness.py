"""A slow disk holds real syncs on their threads, a slow node blocks its loop, and both always end."""

import asyncio
import math
import threading
import time
from contextlib import closing
from functools import partial

import pytest

from tests.support.waiting import eventually_async
from trizone.cluster.faults import slow_disk
from trizone.cluster.faults.model import Fault
from trizone.cluster.faults.slow_disk import SyncDelay
from trizone.cluster.faults.slow_loop import LoopStalls
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.executor import InlineExecutor
from trizone.cluster.runtime.local_disk import LocalDisk

DEADLINE_S = 20


class CountingClock(SystemClock):
    """Tells how often a waiting sync has looked at the time."""

    reads = 0

    def boottime(self):
        self.reads += 1
        return super().boottime()

    async def is_read(self, times):
        await eventually_async(lambda: self.reads >= times, timeout=DEADLINE_S, step=0.001)


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(slow_disk, "POLL_INTERVAL_S", 0.002)
    monkeypatch.setattr(slow_disk, "BLOCKED_POLLS_MAX", 10**6)
    return CountingClock()


def sync_file(delay, folder):
    with closing(delay.disk().open(f"{folder}/file", create=True)) as file:
        file.sync()


SYNCS = {
    "file": lambda delay, folder: asyncio.to_thread(sync_file, delay, folder),
    "folder": lambda delay, folder: asyncio.to_thread(delay.disk().sync_directory, str(folder)),
    "ephemeral log": lambda delay, _: delay.inline_executor().run(int),
}
each_sync = pytest.mark.parametrize("sync", SYNCS.values(), ids=SYNCS)


@each_sync
async def test_a_sync_takes_at_least_the_delay(clock, tmp_path, sync):
    with closing(SyncDelay(clock, is_allowed=True)) as delay:
        delay.seconds, began = 0.05, clock.boottime()
        await asyncio.wait_for(sync(delay, tmp_path), DEADLINE_S)
        assert clock.boottime() - began >= 0.05


@each_sync
@pytest.mark.parametrize("end", [lambda delay: setattr(delay, "seconds", 0.0), SyncDelay.close], ids=["clear", "stop"])
async def test_a_hung_sync_ends_with_its_fault_or_its_node(clock, tmp_path, sync, end):
    with closing(SyncDelay(clock, is_allowed=True)) as delay:
        delay.seconds = math.inf
        syncing = asyncio.ensure_future(sync(delay, tmp_path))
        await clock.is_read(10)
        assert not syncing.done()
        end(delay)
        await asyncio.wait_for(syncing, DEADLINE_S)


async def test_a_sync_on_the_loop_is_not_held(clock, tmp_path):
    delay = SyncDelay(clock, is_allowed=True)
    delay.seconds = 1.0
    sync_file(delay, tmp_path)
    assert clock.reads == 0


async def test_a_hung_sync_goes_on_only_if_the_loop_waits_for_its_lock(clock, tmp_path, monkeypatch):
    monkeypatch.setattr(slow_disk, "BLOCKED_POLLS_MAX", 200)
    lock = threading.Lock()

    def sync_under_lock():
        with lock:
            sync_file(delay, tmp_path)

    with closing(SyncDelay(clock, is_allowed=True)) as delay:
        delay.seconds = math.inf
        syncing = asyncio.ensure_future(asyncio.to_thread(sync_under_lock))
        await clock.is_read(220)
        assert lock.locked()
        assert lock.acquire(timeout=DEADLINE_S)
        await syncing


async def test_without_faults_a_node_gets_the_plain_disk_and_executor(clock):
    delay = SyncDelay(clock, is_allowed=False)
    assert (type(delay.disk()), type(delay.inline_executor())) == (LocalDisk, InlineExecutor)


async def longest_turn_s(seconds):
    """Let the loop turn for so long, and return the longest time between two turns."""
    longest_s, last = 0.0, time.monotonic()
    end = last + seconds
    while last < end:
        await asyncio.sleep(0)
        longest_s, last = max(longest_s, time.monotonic() - last), time.monotonic()
    return longest_s


async def test_the_loop_stalls_in_every_period_as_the_newest_fault_asks():
    slow_node = partial(Fault, "slow-node", period=0.1)
    with closing(LoopStalls()) as stalls:
        stalls.follow([slow_node(share=0.99), slow_node(share=0.2)])
        await asyncio.sleep(0.03)
        async with asyncio.timeout(DEADLINE_S):
            while await longest_turn_s(0.05) < 0.08:
                pass


@pytest.mark.parametrize("is_closed", [False, True])
async def test_no_stall_follows_the_end_of_the_fault_or_of_the_node(monkeypatch, is_closed):
    stalled = []
    monkeypatch.setattr(LoopStalls, "_stall", lambda *_: stalled.append(True))
    stalls, fault = LoopStalls(), Fault("slow-node", share=0.01, period=0.1)
    stalls.follow([fault])
    if is_closed:
        stalls.close()
    stalls.follow([fault] * is_closed)
    await asyncio.sleep(0.005)  # timers run in order, so an earlier one has had its turn
    assert not stalled
