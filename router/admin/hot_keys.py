"""The admin route of `trizone table hot`: gets the hottest row keys from auto-admin and reads their attributes.

Auto-admin, the cluster's control process, knows only *row keys*: a hash of the partition key (`HASH_SIZE` bytes),
followed by the encoded sort key, if any. To show a readable key, this module reads one item under each. A *collection*
is all items of one partition key.
"""

import asyncio

import msgspec

from trizone.api.http.messages import HttpRequest
from trizone.cluster.clients.admin import AdminClient, NoLeaderError
from trizone.cluster.monitoring.hot_keys import PATH, HotKey, HotKeys
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import admission_pb2, storage_pb2
from trizone.dynamo.errors import unavailable
from trizone.dynamo.keys import HASH_SIZE, next_key, prefix_end
from trizone.dynamo.table import Table
from trizone.dynamo.values import load
from trizone.router.admin.routes import AdminRoute
from trizone.router.reads.pages import is_segment_start
from trizone.router.reads.range_reader import first_partition

TIMEOUT_S = 5.0


class HotKeyReader:
    """The server of that route. Its reads are neither charged nor throttled."""

    def __init__(self, admin: AdminClient, executor: Executor) -> None:
        self._admin = admin
        self._executor = executor
        self.route = AdminRoute(PATH, self._serve, is_prefix=True)

    async def _serve(self, request: HttpRequest) -> bytes:
        return msgspec.json.encode(await self.of_table(request.target[len(PATH) :].decode("latin-1")))

    async def of_table(self, name: str) -> list[HotKeys]:
        """The hot keys of a table and of each global index; empty if there is no such table. Raises ApiError."""
        topology = self._executor.topology
        if (table := topology.table_named(name)) is None:
            return []
        tables = [table, *(topology.table(index.table) for index in table.global_indexes)]
        return [await self._hot_keys(each) for each in tables if each is not None]

    async def _hot_keys(self, table: Table) -> HotKeys:
        request = admission_pb2.HotKeysRequest(cluster_id=self._executor.topology.cluster_id, table=table.id)
        try:
            reply = await self._admin.call("Admin/HotKeys", request, admission_pb2.HotKeysReply, TIMEOUT_S)
        except NoLeaderError:
            raise unavailable("Auto-admin, which tracks hot keys, does not answer") from None
        return HotKeys(
            table.index_name,
            round(reply.traffic, 3),
            await self._resolve(table, reply.collections, items=False),
            await self._resolve(table, reply.items, items=True),
            await self._resolve(table, reply.throttled_collections, items=False),
            await self._resolve(table, reply.throttled_items, items=True),
            [(round(step.read, 2), round(step.write, 2)) for step in reply.consumed],
            [(round(step.read, 2), round(step.write, 2)) for step in reply.refused],
        )

    async def _resolve(self, table: Table, hot: admission_pb2.Samples, *, items: bool) -> list[HotKey]:
        """Look up the key attributes of the sampled row keys.

        With `items`, bare hashes are left out: they come from a Query, or from a table without a sort key.
        """
        pairs = [pair for pair in zip(hot.keys, hot.weights, strict=True) if not items or len(pair[0]) > HASH_SIZE]
        return await asyncio.gather(*(self._hot_key(table, row, weight) for row, weight in pairs))

    async def _hot_key(self, table: Table, row: bytes, weight: float) -> HotKey:
        """Describe a row key or hash by the key attributes of the first item under it, if there is one."""
        is_item = len(row) > HASH_SIZE
        start, end = row, next_key(row) if is_item else prefix_end(row)
        # A split may have spread a collection over several partitions.
        while True:
            partition = first_partition(self._executor.topology, table, start, end, b"", reverse=False)
            query = storage_pb2.Query(start=start, end=min(end, partition.high), limit=1, max_bytes=1, unmetered=True)
            found = (await self._executor.call(Call(table, start, query, any_replica=True))).query.items
            if found or end <= partition.high:
                break
            start = partition.high
        names, item = table.paging_attributes if is_item else table.keys.hash, load(found) if found else None
        key = None if item is None else {name: item[name] for name in names}
        # A hash without an item can be hot because Scans begin there.
        scan_start = key is None and (row == partition.low or is_segment_start(row))
        return HotKey(key, row[:HASH_SIZE].hex(), partition.id, round(weight, 3), scan_start)
