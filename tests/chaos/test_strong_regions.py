"""Clients of three regions of real processes share a strong table's items, while each region is killed in turn."""

import asyncio
import signal
import time
from functools import partial
from random import Random

import pytest

from tests.chaos.harness.gaps import longest_gap
from tests.chaos.harness.http_client import Refused
from tests.chaos.harness.real_region import RealRegion
from tests.chaos.harness.workloads import SEED, working
from tests.simulation.checkers.journals import unlinearizable
from tests.simulation.workloads.client import Reply
from tests.simulation.workloads.items import TABLE, table_definition
from tests.simulation.workloads.strong import KEYS, StrongHistory, StrongWorkload
from tests.support.launching import finished
from tests.support.waiting import eventually_async

REGIONS = ("us-east-1", "us-east-2", "us-west-2")
CLIENTS = 2
"""In each region with a replica."""
WRITES_BETWEEN = 15
PAUSE_S = 10.0


class OnceClient:
    """A client of one region that sends each request once."""

    def __init__(self, region, number):
        self.name, self._region = f"{region.name}.{number}", region
        self._port, self._client = 0, None

    async def call_once(self, operation, body):
        """None if the connection broke, which leaves the outcome open."""
        if self._port != self._region.port:
            await self.close()
            self._port = self._region.port
            self._client = self._region.client(self.name, SEED + self._port)
        answer = await self._client.send_once(operation, body)
        return None if answer is None else Reply(*answer)

    async def close(self):
        if self._client is not None:
            await self._client.close()


class WhileRunning:
    """A workload that rests while its region is down, since every open write slows the checker."""

    def __init__(self, region, workload):
        self._region, self._workload = region, workload

    async def step(self):
        if self._region.port:
            await self._workload.step()


async def make_table(replicas, witness):
    first, *others = replicas

    async def is_active(region, count):
        try:
            table = (await region.call("DescribeTable", {"TableName": TABLE}))["Table"]
        except Refused:  # it is not there yet
            return False
        active = [each for each in table.get("Replicas", ()) if each["ReplicaStatus"] == "ACTIVE"]
        return table["TableStatus"] == "ACTIVE" and len(active) == count

    await first.call("CreateTable", table_definition())
    await eventually_async(partial(is_active, first, 0), "the table is made")
    body = {"ReplicaUpdates": [{"Create": {"RegionName": each.name}} for each in others]}
    body |= {"GlobalTableWitnessUpdates": [{"Create": {"RegionName": witness}}]} if witness else {}
    await first.call("UpdateTable", {"TableName": TABLE, "MultiRegionConsistency": "STRONG", **body})
    for region in replicas:
        await eventually_async(partial(is_active, region, len(others)), "the table is strong")


def writes_of(history, region):
    """When each of the region's acknowledged writes ended."""
    mine = (each for each in history.operations if each.client.startswith(region.name))
    return [each.returned for each in mine if each.done and each.kind != "get"]


async def more_writes(history, regions):
    since = time.monotonic()

    async def enough():
        return all(sum(at > since for at in writes_of(history, each)) >= WRITES_BETWEEN for each in regions)

    await eventually_async(enough, "writes succeed in every region that runs", history.unexpected)


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("witness", "kills"),
    [
        pytest.param("", 1, id="the first region", marks=pytest.mark.extended),
        pytest.param("", 3, id="three replicas", marks=pytest.mark.rotating),
        pytest.param(REGIONS[2], 3, id="a witness", marks=pytest.mark.slow),
    ],
)
async def test_a_strong_table_is_linearizable_while_each_region_is_killed(tmp_path, report, witness, kills):
    regions = [RealRegion(name, tmp_path / "data", REGIONS, ("--routers", "1")) for name in REGIONS]
    replicas = [each for each in regions if each.name != witness]
    history, pauses = StrongHistory(time.monotonic), []
    clients = [(region, OnceClient(region, number)) for region in replicas for number in range(CLIENTS)]
    work = [(region, StrongWorkload(each, history, Random(f"{SEED} {each.name}"))) for region, each in clients]
    try:
        for region in regions:
            await region.start()
        await make_table(replicas, witness)
        async with working([WhileRunning(*each) for each in work]):
            await more_writes(history, replicas)
            for dead in regions[:kills]:
                others, began = [each for each in replicas if each is not dead], time.monotonic()
                await dead.kill()
                await more_writes(history, others)
                await dead.start()
                ended = time.monotonic()
                await more_writes(history, replicas)
                pauses.append(max(longest_gap(writes_of(history, each), began, ended) for each in others))
        for _, workload in work[::CLIENTS]:  # a lost write would make these reads unlinearizable
            for key in KEYS:
                await eventually_async(partial(workload.get, key), f"{key} can be read")
    finally:
        for _, client in clients:
            await client.close()
        for region in regions:
            if region.up is not None and region.up.process.poll() is None:
                await asyncio.to_thread(region.up.stop, signal.SIGTERM)
    unknown = sum(each.done is None and each.kind != "get" for each in history.operations)
    report.say(
        f"strong regions: {len(history.operations)} operations, {unknown} writes without a clear answer, "
        f"{len(history.conflicts)} conflicts; the others paused for {', '.join(f'{each:.1f}' for each in pauses)} s"
    )
    perhaps_written = [each.value for each in history.operations]
    assert [*history.unexpected, *unlinearizable(history, perhaps_written)] == []
    assert max(pauses) < PAUSE_S


@pytest.mark.slow
@pytest.mark.timeout(400)
async def test_the_status_names_the_command_that_ends_the_wait_for_a_partner(tmp_path):
    regions = first, second, third = [RealRegion(name, tmp_path, REGIONS, ("--routers", "1")) for name in REGIONS]

    async def command(*words):
        done = await asyncio.to_thread(finished, "regions", *words, "--data", str(tmp_path))
        return done.returncode, done.stdout + done.stderr

    async def status_has(text):
        return text in (await command("status"))[1]

    async def writes(region):
        client = OnceClient(region, 0)
        try:
            return await StrongWorkload(client, StrongHistory(time.monotonic), Random(SEED)).put(KEYS[0])
        finally:
            await client.close()

    try:
        for region in regions:
            await region.start()
        await make_table(regions, "")
        await third.kill()
        await eventually_async(partial(status_has, f"no answer from {third.name}"), "the third is missed")
        await eventually_async(partial(writes, second), "two regions write")
        for region in (first, second):
            await region.kill()
        for region in (second, third):
            await region.start()
        advice = f"trizone regions accept-loss {third.name} --without {first.name}"
        await eventually_async(partial(status_has, advice), "the status names the command")
        assert advice in (await command("accept-loss", third.name))[1]
        for wrong in ("", "nowhere", second.name, third.name):
            code, text = await command("accept-loss", third.name, "--without", wrong)
            assert code
            assert "nothing was changed" in text
        code, text = await command(*advice.split()[2:])
        assert (code, f"goes on without {first.name}" in text) == (0, True)
        await eventually_async(partial(writes, third), "the other two write")
    finally:
        for region in regions:
            if region.port:
                await asyncio.to_thread(region.up.stop, signal.SIGTERM)
