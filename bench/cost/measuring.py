"""Runs the workloads under virtual time, in the child process that `checkouts.py` starts.

Requests arrive in waves at a fixed rate, so batches are the same in every run. A count includes the work of followers
and indexes, and the heartbeats that fall into its time.
"""

import asyncio
import gc
import json
import math
import sys
from collections import Counter
from contextlib import ExitStack, closing
from dataclasses import asdict
from itertools import groupby
from pathlib import Path
from typing import Final
from unittest.mock import patch

from bench.cost import pages
from bench.cost.bytecodes import BytecodeCounter
from bench.cost.cluster import Clients, count_io, hide_machine, make_cluster
from bench.cost.counts import COUNTS, Cost, Costs
from bench.cost.workloads import DEFAULT, WORKLOADS, ClusterSetup, Requests
from tests.support.simulated.virtual_loop import run_virtual
from trizone.storagenode.replicas.applier import Applier

IGNORED_MODULES: Final = (
    "bench.",
    "tests.",
    "random",  # stands in for the system's randomness
    "asyncio.base_events",  # a real cluster runs on uvloop, which has this and the next in C
    "asyncio.events",
    "importlib",  # depends on paths and bytecode caches
    "trizone.cluster.system.",  # depends on the operating system
)
WARM_UP_WAVES: Final = 2
FILL_PAUSE_S: Final = 0.02
INDEX_PROGRESS_S: Final = 5.0
"""Indexes record their progress within this time after a write."""
FOLLOWERS_APPLY_S: Final = 0.6
"""Followers apply a write within this time."""


def main() -> None:
    """Print the costs of all workloads as JSON."""
    _require_one_checkout()
    gc.disable()  # a collection runs finalizers, at a moment that depends on every allocation since the start
    costs = run_virtual(_measure_all())
    print(json.dumps({name: asdict(cost) for name, cost in costs.items()}))


def _require_one_checkout() -> None:
    """Exit if an editable installation has supplied a package that the checkout lacks."""
    for name, module in sys.modules.items():
        file = getattr(module, "__file__", None) if name.startswith("trizone.") else None
        if file and not Path(file).is_relative_to(Path.cwd()):
            sys.exit(f"The checkout is incomplete: {name} comes from {file}.")


async def _measure_all() -> Costs:
    with ExitStack() as patches:
        hide_machine(patches)
        io_counts = count_io(patches)
        costs: Costs = {}
        for number, (setup, names) in enumerate(groupby(WORKLOADS, lambda name: WORKLOADS[name].setup)):
            async with make_cluster(setup, Path(f"data{number or ''}")) as cluster:
                with closing(Clients(cluster)) as clients:
                    iterator = ""
                    if setup.has_pages:
                        iterator = await pages.prepare(clients.send)
                    else:
                        await _prepare_tables(clients, setup)
                    costs |= {name: await _measure(name, clients, io_counts, iterator) for name in names}
        return costs


async def _prepare_tables(clients: Clients, setup: ClusterSetup) -> None:
    requests = Requests("tables", is_signed=setup.is_signed)
    await clients.send(requests.create_tables(with_indexed=setup == DEFAULT), pause_s=1.0)
    for batch in requests.fill_tables(with_indexed=setup == DEFAULT):
        await clients.send([batch], FILL_PAUSE_S)
    await asyncio.sleep(INDEX_PROGRESS_S)


async def _measure(name: str, clients: Clients, io_counts: Counter[str], shard_iterator: str) -> Cost:
    workload = WORKLOADS[name]
    requests = Requests(name, is_signed=workload.setup.is_signed)
    requests.shard_iterator = shard_iterator
    for wave in workload.make_waves(requests, WARM_UP_WAVES):
        await clients.send(wave, workload.pause_s)
    waves = workload.make_waves(requests, workload.waves)
    await _rest()

    io_counts.clear()
    bytecodes = BytecodeCounter(IGNORED_MODULES)
    with bytecodes.counting():
        for wave in waves:
            await clients.send(wave, workload.pause_s)
        # A busy store would leave its last writes to the next workload. Up to 0.7.0 there is no such method.
        with patch.object(Applier, "_gathers_more", lambda *_: False, create=True):
            await asyncio.sleep(FOLLOWERS_APPLY_S)

    functions = bytecodes.by_function()
    totals = io_counts + Counter(bytecodes=functions.total())
    sent = workload.waves * workload.connections
    return Cost(
        counts={count: totals[count] / sent for count in COUNTS},
        functions={function: total / sent for function, total in functions.items()},
    )


async def _rest() -> None:
    """Let earlier work end, and go on at a whole second, so that the same periodic timers fall into each count."""
    now = asyncio.get_running_loop().time()
    await asyncio.sleep(math.ceil(now) + 1 - now)
