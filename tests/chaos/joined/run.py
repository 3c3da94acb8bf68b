"""One run: starts the regions, keeps everything going at once, and collects the evidence."""

import asyncio
import time
from contextlib import AsyncExitStack, suppress
from functools import partial
from itertools import cycle, product
from random import Random

from tests.chaos.harness.real_cluster import DEADLINE_S
from tests.chaos.joined import comparisons, memory, workloads
from tests.chaos.joined.evidence import Restore
from tests.chaos.joined.faults import FAULTS, Faults
from tests.chaos.joined.regions import (
    ADDED_INDEX,
    EVENTUAL,
    GLOBAL_TABLES,
    INDEXES,
    REGIONS,
    STRONG,
    TABLES,
    Region,
    create_tables,
    function_of,
)
from tests.simulation.workloads.bank import BankWorkload
from tests.simulation.workloads.items import global_index
from tests.simulation.workloads.streams import StreamReader
from tests.simulation.workloads.strong import StrongWorkload
from tests.support.invoke_server import InvokeServer
from tests.support.launching import status_of
from tests.support.waiting import eventually_async

FAULT_REST_S, CHORE_REST_S = 12.0, 60.0
"""The mean rests between faults, and between restores or bursts. Short runs rest less."""


async def run(evidence, duration_s, seed):
    async with AsyncExitStack() as stack:
        server = stack.enter_context(InvokeServer())
        for source in product(REGIONS, GLOBAL_TABLES):
            server.functions[function_of(*source)] = partial(workloads.handle, evidence, source, Random(seed))
        regions = [Region(name, evidence.data.parent, server.url) for name in REGIONS]
        for region in regions:
            stack.push_async_callback(_stop, region, evidence)
            await region.start()
        await create_tables(regions)
        joined = Run(regions, evidence, Random(seed))
        await joined.work(duration_s)
        await joined.collect()


async def _stop(region, evidence):
    await region.stop()
    evidence.printed += [f"{region.name}: {line}" for up in region.launchers for line in up.lines]


class Run:
    def __init__(self, regions, evidence, random):
        self._regions, self._evidence, self._random = regions, evidence, random
        self._over = asyncio.Event()
        self._readers = {
            (region.name, table): StreamReader(region.client(f"reader-{table}"), table, self._dice())
            for region, table in product(regions, GLOBAL_TABLES)
        }

    def _dice(self):
        return Random(self._random.getrandbits(64))

    async def work(self, duration_s):
        """Lasts until the time is over and each fault has happened."""
        evidence, faults = self._evidence, Faults(self._regions, self._evidence, self._dice())
        evidence.began = time.monotonic()
        async with asyncio.TaskGroup() as group:
            for step, rest_s in self._steps(min(CHORE_REST_S, duration_s / 4)):
                group.create_task(self._repeat(step, rest_s, self._dice()))
            while time.monotonic() < evidence.began + duration_s or len(evidence.faults) < len(FAULTS):
                await asyncio.sleep(min(FAULT_REST_S, duration_s / 24) * self._random.uniform(0.2, 1.8))
                if len(evidence.faults) == len(FAULTS) // 2:
                    group.create_task(self._add_index())
                await faults.step()
            self._over.set()
        evidence.ended = time.monotonic()

    def _steps(self, chore_rest_s):
        """All that goes on at once, each with its mean rest in seconds."""
        evidence, regions, dice = self._evidence, self._regions, self._dice
        excess = [workloads.ExcessWrites(region, evidence) for region in regions]
        for number in range(3):
            yield workloads.HomeWorkload(regions[0].client(f"home{number}"), evidence.home, dice()).step, 0.8
        for region, writes in zip(regions, excess, strict=True):
            yield workloads.ContestedWorkload(region.client("contested"), evidence.contested, dice()).step, 1.0
            yield StrongWorkload(region.client("strong"), evidence.strong, dice(), STRONG).step, 0.8
            yield partial(workloads.search, region.client("search"), evidence, dice()), 2.0
            yield writes.exceed_capacity, 0.3
            yield partial(memory.sample, region, evidence.memory), 2.0
            bank = evidence.banks[region.name]
            tellers = [BankWorkload(region.client(f"bank{number}"), bank, dice()) for number in range(2)]
            yield partial(_together, tellers), 2.0
        yield from ((reader.step, 1.0) for reader in self._readers.values())
        flooded, restored, moments = cycle(excess), cycle(regions), dice()
        yield lambda: next(flooded).burst(), chore_rest_s
        yield lambda: self._restore(next(restored), moments.uniform(evidence.began, time.monotonic())), chore_rest_s

    async def _repeat(self, step, rest_s, random):
        while True:
            with suppress(TimeoutError):
                await asyncio.wait_for(self._over.wait(), 2 * rest_s * random.random())
            if self._over.is_set():
                return
            await step()

    async def _add_index(self):
        body = {
            "TableName": EVENTUAL,
            "AttributeDefinitions": [{"AttributeName": "v", "AttributeType": "S"}],
            "GlobalSecondaryIndexUpdates": [{"Create": global_index(ADDED_INDEX)}],
        }
        await self._regions[0].call("UpdateTable", body, if_repeated=["ValidationException", "ResourceInUseException"])

    async def _restore(self, region, moment):
        name, wall_time = f"restored-{len(self._evidence.restores)}", moment + _wall_clock_offset()
        await region.restorable(wall_time)
        body = {"SourceTableName": EVENTUAL, "TargetTableName": name, "RestoreDateTime": wall_time}
        exists = ["TableAlreadyExistsException", "TableInUseException"]
        await region.call("RestoreTableToPointInTime", body, if_repeated=exists)
        await region.active(name)
        self._evidence.restores.append(Restore(region.name, moment, await region.scan(name)))
        gone = ["ResourceNotFoundException", "ResourceInUseException"]
        await region.call("DeleteTable", {"TableName": name}, if_repeated=gone)

    async def collect(self):
        """Read everything, until what is eventually consistent has caught up or its time is over."""
        evidence = self._evidence
        for region in self._regions:
            await region.active(EVENTUAL, replicas=len(REGIONS) - 1, indexes=2)
            await region.whole()
            auditor = BankWorkload(region.client("auditor"), evidence.banks[region.name], self._dice())
            await eventually_async(auditor.look, f"no transaction holds an account in {region.name}")
        deadline = time.monotonic() + DEADLINE_S
        while True:
            await asyncio.gather(*map(self._read, self._regions))
            if time.monotonic() > deadline or not any(any(each(evidence)) for each in comparisons.CATCHING_UP):
                break
        evidence.settled = time.monotonic()
        evidence.unexpected += [each for reader in self._readers.values() for each in reader.wrong]
        for region in self._regions:
            await memory.sample(region, evidence.memory)
            await self._restore(region, time.monotonic())
            status = await asyncio.to_thread(status_of, region.data)
            parents = {(each["table"], each["parent"]) for each in status["partitions"] if each["parent"]}
            evidence.counts.update(f"splits of {table}" for table, _ in parents)

    async def _read(self, region):
        evidence = self._evidence
        for table in TABLES:
            evidence.tables[region.name, table] = await region.scan(table)
        for table, index in INDEXES:
            evidence.indexes[region.name, table, index] = await region.scan(table, index)
        for topic in range(workloads.TOPICS):
            answer = await region.call("SearchVectors", workloads.search_request(topic))
            evidence.vectors[region.name, topic] = workloads.results_of(answer)
        for table in GLOBAL_TABLES:
            await self._readers[region.name, table].drain(100)
            evidence.streams[region.name, table] = self._readers[region.name, table].read


async def _together(tellers):
    """At this rate, transactions would otherwise hardly ever meet."""
    await asyncio.gather(*(each.step() for each in tellers))


def _wall_clock_offset():
    """A stall between the two readings makes one difference too small."""
    return max(time.time() - time.monotonic() for _ in range(5))
