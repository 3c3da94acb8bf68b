"""A small DAX client without retries. Its tables have the string key `id`, and its items hold plain values."""

import asyncio
from urllib.parse import urlsplit

from trizone.cache.wire import cbor
from trizone.cache.wire.calls import MAGIC, METHODS
from trizone.cache.wire.pace import Pace
from trizone.cluster.runtime.steps import at_once

NUMBERS = {name: number for number, (name, _) in METHODS.items()}
STRONG = {2: True}
IF_NEW = {4: cbor.write([1, [12, [18, "id"]], []])}


class CallError(Exception):
    """The error's name and message."""


def table_request(name, key="id"):
    return {
        "TableName": name,
        "KeySchema": [{"AttributeName": key, "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": key, "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }


def new_reader():
    return cbor.CborReader(size_max=1 << 40, count_max=1 << 40, depth_max=64)


class Client:
    """Like AWS's clients, it keeps the ids of lists when it connects again."""

    def __init__(self, table):
        self.table, self._ids, self._writer = table, {}, None

    async def connect(self, endpoint, signature=None, tls=None):
        self.close()
        url, self._values = urlsplit(endpoint), new_reader()
        self._reader, self._writer = await asyncio.open_connection(url.hostname, url.port, ssl=tls)
        self._writer.write(cbor.write(MAGIC, 0, None, {"UserAgent": "test"}, 0))
        if signature:
            self.sign(signature)
        return self

    def close(self):
        if self._writer:
            self._writer.transport.abort()

    def sign(self, signature):
        self._writer.write(cbor.write(1, NUMBERS["Authorize"], *signature, "test"))

    async def call(self, operation, *arguments):
        """The first value of the result."""
        self._writer.write(cbor.write(1, NUMBERS[operation], *arguments))
        codes, result = await self._value(), await self._value()
        if codes:
            raise CallError(f"{(await self._value())[1]}: {result}")
        for _ in range({"BatchGetItem": 1, "BatchWriteItem": 2}.get(operation, 0)):
            await self._value()
        return result

    async def get(self, key, options=None):
        return await self._item((await self._on_key("GetItem", key, options) or {}).get(0))

    async def put(self, key, item, options=None):
        await self._on_key("PutItem", key, await self._encoded(item), options)

    async def update(self, key, name, value, returns=1):
        await self._on_key("UpdateItem", key, {7: returns, 8: cbor.write([1, [[19, [18, name], [17, 0]]], [value]])})

    async def delete(self, key):
        await self._on_key("DeleteItem", key, None)

    async def query(self, key, options=None):
        condition = cbor.write([1, [0, [18, "id"], [17, 0]], [key]])
        return await self._items((await self.call("Query", self.table.encode(), condition, options))[7])

    async def scan(self, options=None):
        return await self._items((await self.call("Scan", self.table.encode(), options))[7])

    async def get_batch(self, keys, strong=False):
        found, _ = await self.call("BatchGetItem", {self.table: [strong, None, [key.encode() for key in keys]]}, None)
        return await self._items(zip(found[self.table][::2], found[self.table][1::2], strict=True))

    async def write_batch(self, items):
        """None deletes an item. Returns the unprocessed keys."""
        flat = [part for key, item in items.items() for part in (key.encode(), item and await self._encoded(item))]
        left = await self.call("BatchWriteItem", {self.table: flat}, None)
        return [key.decode() for key in left.get(self.table, [])[::2]]

    async def transact_get(self, key):
        [values], _ = await self.call("TransactGetItems", [self.table.encode()], [key.encode()], None, None)
        return await self._item(values)

    async def transact_put(self, key, item):
        columns = [2], [self.table.encode()], [key.encode()], [await self._encoded(item)]
        await self.call("TransactWriteItems", *columns, *[None] * 5)

    async def _on_key(self, operation, key, *arguments):
        return await self.call(operation, self.table.encode(), key.encode(), *arguments)

    async def _encoded(self, item):
        if (names := tuple(sorted(item))) not in self._ids:
            self._ids[names] = await self.call("DefineAttributeListId", list(names))
        return cbor.write(self._ids[names], *[item[name] for name in names])

    async def _item(self, encoded):
        if encoded is None:
            return None
        list_id, *values = at_once(cbor.read_all(new_reader(), encoded, Pace()))
        return dict(zip(await self.call("DefineAttributeList", list_id), values, strict=True))

    async def _items(self, pairs):
        return {key.decode(): await self._item(values) for key, values in pairs}

    async def _value(self):
        while (value := self._values.take()) is cbor.MORE:
            if not (data := await self._reader.read(1 << 20)):
                raise ConnectionError("the cache closed the connection")
            self._values.feed(data)
        return value
