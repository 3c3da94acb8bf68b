"""Who waits for other requests, for how long, and what that saves."""

import asyncio
from random import Random
from statistics import mean

import pytest

from tests.support.simulated.virtual_loop import run_virtual
from trizone.cluster.runtime.cpu import CpuUse
from trizone.router.queueing.gathering import REQUESTS_MAX, Gathering

SERVICE_S = 0.002
HALF_BUSY, SHORT_OF_CPU = CpuUse(0.6, 0.4), CpuUse(0.9, 0.0)


class Clients:
    """Sends requests, each of which is answered `service_s` after its start."""

    def __init__(self, window_s_max=0.004, cpu=CpuUse, service_s=SERVICE_S):
        self.unanswered, self.batches, self.waits = 0, [], {False: [], True: []}
        self.gathering = Gathering(self._start, window_s_max, lambda: self.unanswered, cpu)
        self.random, self.service_s, self.writes_share = Random(1), service_s, 0.25

    def _start(self, requests):
        loop = asyncio.get_running_loop()
        self.batches.append(len(requests))
        for came_at, is_write, answer in requests:
            self.waits[is_write].append(loop.time() - came_at)
            loop.call_later(self.service_s, answer.set_result, None)

    async def request(self):
        loop, is_write = asyncio.get_running_loop(), self.random.random() < self.writes_share
        self.unanswered += 1
        self.gathering.add((loop.time(), is_write, answer := loop.create_future()), is_write=is_write)
        await answer
        self.unanswered -= 1

    async def arrive(self, rate, seconds=1.0):
        """Send requests at random times, forget the earlier ones, and wait for all answers."""
        self.batches, self.waits = [], {False: [], True: []}
        async with asyncio.timeout(2 * seconds + 1), asyncio.TaskGroup() as group:
            for _ in range(int(rate * seconds)):
                await asyncio.sleep(self.random.expovariate(rate))
                group.create_task(self.request())

    async def take_turns(self, count, thinking_s):
        async def client():
            await asyncio.sleep(self.random.random() * SERVICE_S)
            for _ in range(300):
                await self.request()
                if thinking_s:
                    await asyncio.sleep(self.random.random() * thinking_s)

        await asyncio.gather(*(client() for _ in range(count)))

    @property
    def longest_wait_s(self):
        return max(self.waits[False] + self.waits[True])


def at_rate(rate, **options):
    async def main():
        await clients.arrive(rate, 0.6)
        await clients.arrive(rate)

    clients = Clients(**options)
    run_virtual(main())
    return clients


def test_requests_that_arrive_at_random_times_share_batches():
    clients = at_rate(4000, cpu=lambda: HALF_BUSY)
    assert sum(clients.batches) == 4000
    assert mean(clients.batches) > 6
    assert max(clients.waits[False]) <= 0.00201 < max(clients.waits[True]) <= 0.00401


def test_the_window_grows_with_the_use_of_the_cpu_up_to_the_setting():
    def short_of_cpu(**options):
        return at_rate(4000, cpu=lambda: SHORT_OF_CPU, **options)

    loads = at_rate(4000), at_rate(4000, cpu=lambda: HALF_BUSY), short_of_cpu(window_s_max=0.003), short_of_cpu()
    assert [max(each.waits[False]) for each in loads] == pytest.approx([0.001, 0.002, 0.003, 0.004], rel=0.15)


@pytest.mark.parametrize(("rate", "window_s_max"), [(400, 0.004), (4000, 0.0)], ids=["light load", "turned off"])
def test_nothing_waits(rate, window_s_max):
    assert at_rate(rate, window_s_max=window_s_max, cpu=lambda: SHORT_OF_CPU, service_s=0.03).longest_wait_s == 0


@pytest.mark.parametrize(("count", "thinking_s"), [(1, 0), (7, 0), (7, 0.001), (16, 0), (200, 0)])
def test_neither_few_clients_wait_nor_those_that_all_await_answers(count, thinking_s):
    clients = Clients()
    run_virtual(clients.take_turns(count, thinking_s))
    assert clients.longest_wait_s == 0
    assert max(clients.batches) <= REQUESTS_MAX


@pytest.mark.parametrize("cpu", [CpuUse, lambda: SHORT_OF_CPU], ids=["spare CPU", "short of CPU"])
@pytest.mark.parametrize(("lasting", "burst"), [(20, 0), (0, 10)], ids=["long requests", "bursts"])
def test_few_clients_do_not_wait_beside(lasting, burst, cpu):
    async def send_bursts():
        for _ in range(4):
            await asyncio.sleep(0.2)
            await asyncio.gather(*(clients.request() for _ in range(burst)))

    async def main():
        await asyncio.sleep(1)
        await asyncio.gather(clients.take_turns(4, 0.001), send_bursts())

    clients = Clients(cpu=cpu)
    clients.unanswered = lasting
    run_virtual(main())
    assert clients.longest_wait_s == 0


@pytest.mark.parametrize(("others", "batches"), [(20, [2]), (0, [1, 1])])
def test_a_busy_routers_window_begins_with_a_request_unless_its_clients_have_left(others, batches):
    async def main():
        await clients.arrive(4000, 0.6)
        await asyncio.sleep(0.01)
        clients.batches, clients.unanswered = [], others
        first = asyncio.create_task(clients.request())
        await asyncio.sleep(0.003)
        await asyncio.gather(first, clients.request())

    clients = Clients(cpu=lambda: SHORT_OF_CPU)
    clients.writes_share = 0
    run_virtual(main())
    assert clients.batches == batches


def test_a_burst_in_a_window_starts_in_its_order_and_counts_for_its_iteration_only():
    async def main():
        await clients.arrive(4000, 0.6)
        clients.gathering._start, numbers = started.extend, list(range(2 * REQUESTS_MAX))
        for number in numbers:
            clients.gathering.add(number, is_write=not number % 3)
        assert (started, clients.gathering.started) == (numbers, len(numbers))
        await asyncio.sleep(0)
        assert clients.gathering.started == 0

    clients, started = Clients(), []
    run_virtual(main())


def test_no_request_is_left_waiting_when_the_load_falls():
    async def main():
        for _ in range(10):
            await clients.arrive(4000, 0.25 + clients.random.random() / 4)
            await clients.arrive(300, 0.6)
            assert clients.longest_wait_s <= 0.00401
        await clients.arrive(300)

    clients = Clients()
    run_virtual(main())
    assert clients.longest_wait_s == 0
