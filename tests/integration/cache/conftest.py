"""A cache with a virtual clock, in front of a cluster that enforces authentication."""

import asyncio
import time
import uuid

import pytest

from tests.integration.cache.client import Client, table_request
from trizone import Cluster
from trizone.cache.backend import RouterBackend
from trizone.cache.control import dax_signature
from trizone.cache.service import CacheService
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.runtime.clock import SystemClock

KEY, SECRET = "TESTKEY", "secret"


class World:
    """One table, the client `dax`, and `router`, which bypasses the cache. Only a test moves `now`."""

    def __init__(self, cluster):
        self.cluster, self.table, self.now = cluster, f"t-{uuid.uuid4()}", 0.0
        self.service, self.dax = None, Client(self.table)
        self._clients, self._holds = [self.dax], {}
        self._clock = SystemClock()
        self._clock.boottime = lambda: self.now
        self._settings = {"listen": "127.0.0.1:0", "router_endpoint": cluster.endpoint}
        self._settings |= {"dax_access_key_id": KEY, "dax_secret_access_key": SECRET}
        self.router = RouterBackend(CacheSettings(**self._settings), self._clock)

    async def restart(self, **settings):
        holds = self._holds

        class HoldingBackend(RouterBackend):
            async def call(self, operation, request):
                response = await super().call(operation, request)
                if hold := holds.pop(operation, None):
                    hold.set_result(release := asyncio.Event())
                    await release.wait()
                return response

        if self.service:
            await self.service.stop()
        self.service = CacheService(CacheSettings(**self._settings, **settings), self._clock, backend=HoldingBackend)
        await self.service.start()
        self.cache = self.service.cache
        await self.dax.connect(self.service.endpoint, self.signature())

    def signature(self, secret=SECRET):
        return dax_signature(KEY, secret, "", "us-east-1", time.time())

    async def client(self, secret=SECRET):
        self._clients.append(Client(self.table))
        return await self._clients[-1].connect(self.service.endpoint, secret and self.signature(secret))

    async def held(self, operation, call):
        """Run `call` until the router has answered `operation`. Returns a function that lets it finish."""
        reached = self._holds[operation] = asyncio.Future()
        task = asyncio.ensure_future(call)
        release = await reached

        async def finish():
            release.set()
            return await task

        return finish

    async def bypass(self, key, item):
        values = {name: {"N": str(value)} for name, value in item.items()}
        await self.router.call("PutItem", {"TableName": self.table, "Item": {"id": {"S": key}, **values}})

    async def close(self):
        for client in self._clients:
            client.close()
        await self.service.stop()
        self.cluster.faults.clear()
        await self.router.call("DeleteTable", {"TableName": self.table})
        await self.router.aclose()


@pytest.fixture(scope="module")
def enforcing():
    with Cluster(credentials=(KEY, SECRET), lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
async def world(enforcing):
    world = World(enforcing)
    await world.router.call("CreateTable", table_request(world.table))
    await world.restart()
    yield world
    await world.close()
