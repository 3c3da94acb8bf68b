"""An executor over fake nodes."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from tests.support.fakes.router import (
    CLUSTER,
    MIDDLE,
    ONES,
    ZERO,
    Answer,
    FixedCatalog,
    ManualClock,
    Nodes,
    partition,
    settle,
    table,
    topology,
)
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.router.core.plan import Call

TABLE = table()
PARTITIONS = (partition(1, ZERO, b"\x7f" + b"\xff" * 15, preferred=1), partition(2, MIDDLE, ONES, preferred=2))


class World:
    """An executor, its clock, catalog and three nodes; partition 1 is led by node 1, partition 2 by node 2."""

    def __init__(self, options: dict[str, Any], **answers: Answer) -> None:
        self.nodes = Nodes(**answers)
        self.clock = ManualClock()
        self.catalog = FixedCatalog(topology(self.nodes.addresses, (TABLE,), PARTITIONS))
        self.executor = Executor(self.nodes.transport, self.catalog, self.clock, CLUSTER, **options)
        self.results: list[storage_pb2.Reply | ApiError] = []

    def put(self, hash_: bytes = ZERO, operation_id: int = 99) -> None:
        call = Call(TABLE, hash_, storage_pb2.Put(key=hash_, item=b"{}", size=1), operation_id)
        self.executor.submit(call, self.results.append)

    def get(self, hash_: bytes = ZERO) -> None:
        self.executor.submit(Call(TABLE, hash_, storage_pb2.Get(key=hash_), any_replica=True), self.results.append)

    async def pass_time(self, seconds: float, step: float = 0.01) -> None:
        """Move the clock in steps; after each the executor looks around, as its timer makes it."""
        end = self.clock.now + seconds
        while self.clock.now < end - 1e-9:
            self.clock.now += step
            self.executor.sweep()
            await settle()

    @property
    def only(self) -> storage_pb2.Reply | ApiError:
        (result,) = self.results
        return result


Make = Any


@pytest.fixture
async def make() -> AsyncIterator[Make]:
    worlds: list[World] = []

    def build(options: dict[str, Any] | None = None, **answers: Answer) -> World:
        worlds.append(World(options or {}, **answers))
        return worlds[-1]

    yield build
    for world in worlds:
        await world.executor.close()
        assert world.executor.outstanding == 0
