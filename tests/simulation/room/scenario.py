"""One runaway table on small disks, with a random mix of readers of its changes, beside a bystander.

The bystander's overwrites must never fail. Once the runaway's items and backlog are deleted, it must take writes again.
"""

import asyncio
import logging
from collections import Counter
from contextlib import nullcontext
from dataclasses import dataclass
from random import Random
from unittest.mock import patch

from tests.simulation.harness.trace import Trace
from tests.simulation.room.world import (
    BYSTANDER,
    EAST,
    INDEXED,
    RUNAWAY,
    STORE_SIZES,
    STREAMED,
    WEST,
    halted_index,
    run_on_small_disks,
)
from tests.simulation.scenarios.scenario import Outcome, Tally

FEATURES = ("stream", "index", "halted index", "absent region", "unreachable archive")
RESUMES_S = 60
"""A backlog yields once its reader has stalled for 30 s, which a tick of 5 s notices."""


@dataclass(frozen=True)
class RunawayPlan:
    """`keys` is the number of items that the runaway overwrites, or 0 if all are new."""

    features: tuple[str, ...]
    keys: int
    item_bytes: int
    partitions: int
    disk_bytes: int
    large_store_bytes: int
    seconds: float = 30.0
    encrypted: bool = False
    small_stores: bool = False
    """Ignored, since only LMDB's files take space."""


def draw_runaway(seed):
    random = Random(f"{seed}/runaway")
    features = tuple(each for each in FEATURES if random.random() < 0.35)
    keys = random.choice((0, 4)) if set(features) - {"index"} else 0
    sizes = random.choice((*STORE_SIZES.values(), 2 << 20))
    disk_bytes = random.randrange(24, 33) << 20
    return RunawayPlan(
        features, keys, random.randrange(30_000, 100_000), random.choice((1, 1, 2, 3)), disk_bytes, sizes
    )


def run_runaway(seed, plan):
    features, events, violations, sites = set(plan.features), Counter(), [], []

    async def story(site, west=None):
        sites.append(site)
        site.limit_disks(plan.disk_bytes)
        has_index = features & {"index", "halted index"}
        await site.make(RUNAWAY, **(STREAMED if "stream" in features else {}) | (INDEXED if has_index else {}))
        if west is not None:
            await site.replicate(west)
            await west.stop()
        if "unreachable archive" in features:
            for table in (RUNAWAY, BYSTANDER):
                await site.keep_history(table)
            site.cluster.storage.archive.available = False
        began = asyncio.get_running_loop().time()
        with halted_index(site) if "halted index" in features else nullcontext():
            async with site.beside():
                await run_away(site)
        events["virtual seconds"] = round(asyncio.get_running_loop().time() - began)
        assert all(node.lives == 1 for node in site.cluster.nodes), "a node has restarted"

    async def run_away(site):
        def write(number):
            return site.write(number % (plan.keys or number + 1), plan.item_bytes, kind={"S": str(number)})

        written, error = await site.fill(write, seconds=plan.seconds)
        events[error["__type"].rpartition("#")[2] if error else "never refused"] += 1
        assert not error or f"Table {RUNAWAY} fills" in str(error) or "halted index" in features, error
        if "halted index" in features:
            await site.delete_index()
        await site.delete(name for name in range(plan.keys or written) if name % 5)
        if site.topology.table_named(RUNAWAY).stream:
            await site.discard_stream(is_enabled=True)
        await site.resumes(seconds=RESUMES_S)

    regions = (EAST, WEST) if "absent region" in features else ()
    try:
        options = {"partitions": plan.partitions, "large_store_bytes": plan.large_store_bytes}
        with patch.object(logging, "lastResort", logging.NullHandler()):  # a router logs each refusal
            run_on_small_disks(story, seed=seed, regions=regions, has_keys=plan.encrypted, **options)
    except AssertionError as error:
        violations.append(str(error))
    seconds, trace = events.pop("virtual seconds", 0), sites[0].cluster.trace if sites else Trace()
    counts = (sites[0].calls, sites[0].answered, sites[0].network.messages) if sites else (0, 0, 0)
    return Outcome(seed, str(plan), violations, Tally(*counts, seconds, Counter(features), events), trace, "runaway")
