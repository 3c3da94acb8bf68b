"""The writes that go on during an upgrade, and the check that none is lost."""

import shutil
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

from tests.chaos.harness.deployment import Deployment
from tests.chaos.harness.http_client import Refused
from tests.chaos.harness.load import Load, under_load, values_found
from tests.support.waiting import eventually_async

EARLIER_RELEASES = ("49acb17", "288832b", "81e4d903", "9000b285", "edb68f94", "94c48c3d")
LAST_RELEASE = "edc96e61"
WRITERS, WRITES_PER_STEP = 4, 100


@asynccontextmanager
async def writing(region: Deployment, load: Load) -> AsyncIterator[None]:
    """Write for the duration of the block. No write may fail."""
    clients = [region.client(f"writer-{number}") for number in range(WRITERS)]
    load.stopping = False
    async with under_load(load, clients, seed=1):
        await progress(region, load)
        yield
        await progress(region, load)
    for client in clients:
        await client.close()
    assert load.failed == []


async def progress(region: Deployment, load: Load) -> None:
    """Wait for more acknowledged writes, and check that a consistent scan sees those before."""
    wanted, keys = len(load.acknowledged) + WRITES_PER_STEP, set(load.ledger.acknowledged)

    async def written() -> bool:
        return len(load.acknowledged) >= wanted

    await eventually_async(written, "writes go on", load.failed)
    assert keys <= (await contents(region))[0].keys()


async def rebuild(region: Deployment, version: Sequence[str], name: str, replicas: int = 1) -> None:
    """Leave a node only its log, once that is trimmed, and wait until it has fetched so many replicas from peers."""

    async def is_trimmed() -> bool:
        return not (folder / f"log/{1:016x}.segment").exists()

    async def has_fetched() -> bool:
        count = region.log(name).count("by a snapshot") - before
        return count >= replicas and bool(await region.get(name, "/readyz?synced"))

    folder, before = Path(region.settings[name]["data"]), region.log(name).count("by a snapshot")
    await eventually_async(is_trimmed, f"{name} has trimmed its log")
    await region.stop(name)
    for part in filter(Path.exists, (folder / "partitions", folder / "snapshots")):
        shutil.rmtree(part)
    await region.start(version, name)
    await eventually_async(has_fetched, f"{name} has fetched its replicas")
    await region.healthy()


async def contents(region: Deployment) -> tuple[dict[str, int], dict[str, int]]:
    client = region.client("reader")
    try:
        return await values_found(client)
    finally:
        await client.close()


async def faults(region: Deployment, load: Load) -> list[str]:
    try:
        items, counters = await contents(region)
    except Refused as error:
        return [str(error)]
    return load.ledger.faults_of_items(items) + load.ledger.faults_of_counters(counters)


async def replicated(region: Deployment, load: Load) -> None:
    found: list[str] = []

    async def complete() -> bool:
        found[:] = await faults(region, load)
        return not found

    await eventually_async(complete, "the region has every write", found)
