"""The fetcher's searches leave the event loop time for its other work."""

import asyncio
from random import Random
from types import SimpleNamespace

import pytest

from tests.support.simulated.machine import SimulatedExecutor
from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.runtime.tasks import Tasks
from trizone.storagenode.storage.paging.fetcher import TURN_S, FetchPurpose, PageFetcher
from trizone.storagenode.storage.paging.lookups import StorePages

FETCHES, SEARCHES_PER_TURN = 30, 3


@pytest.mark.parametrize("purpose", [FetchPurpose.APPLY, FetchPurpose.JOB])
def test_the_searches_of_many_fetches_are_spread_over_turns(purpose):
    searches, done = [0], []  # the first by turn
    clock = SimpleNamespace(boottime=lambda: sum(searches) * TURN_S / (SEARCHES_PER_TURN - 0.5))

    def forecast(_probe):
        searches[-1] += 1

    def count_turns():
        searches.append(0)
        if len(done) < FETCHES:
            asyncio.get_running_loop().call_soon(count_turns)

    async def fetch(fetcher):
        store = SimpleNamespace(pages=StorePages())
        store.pages.checks_due = 1
        done.append(await fetcher.fetch(store, forecast, purpose))

    async def story():
        fetcher = PageFetcher(clock, Tasks(), SimulatedExecutor(Random(1)), list, lambda: None, lambda: 0)
        count_turns()
        await asyncio.gather(*(fetch(fetcher) for _ in range(FETCHES)))
        assert fetcher.total_search_s == pytest.approx(clock.boottime())  # only searches move this clock

    run_virtual(story())
    assert sum(searches) == FETCHES
    assert max(searches) < 2 * SEARCHES_PER_TURN  # a turn may have the rest of one budget and all of the next
