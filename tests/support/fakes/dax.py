"""A cache without sockets or a router, and a valid call of each method."""

import asyncio

import orjson

from tests.support.endpoint import new_table
from trizone.cache.cache import DaxCache
from trizone.cache.connection import DaxConnection
from trizone.cache.ports import Announced
from trizone.cache.wire.calls import MAGIC, METHODS
from trizone.cache.wire.cbor import CborReader, Tagged, read_all, write
from trizone.cache.wire.pace import Pace
from trizone.cache.wire.values import list_id
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.runtime.step_runner import StepRunner
from trizone.cluster.runtime.steps import at_once
from trizone.dynamo.errors import ApiError

GREETING = write(MAGIC, 0, None, {"UserAgent": "test"}, 0)
ITEM = {"p": {"S": "a"}, "c": {"N": "1"}, "v": {"L": [{"N": "1.5"}]}}
KEY = b"\x61a\xc1\x1c\x00\x00"


def call(operation, *arguments):
    return write(1, next(number for number, (name, _) in METHODS.items() if name == operation), *arguments)


def decoded(data):
    return at_once(read_all(CborReader(size_max=1 << 40, count_max=1 << 40, depth_max=400), data, Pace()))


_SETS = [Tagged(3321, ["x"]), Tagged(3322, [-1.25, 10**30, Tagged(4, [-2, 314])]), Tagged(3323, [b"x"])]
_VALUES = write(list_id(["v"]), {"a": [None, True, b"b", *_SETS]})
_PATH = [18, "v", Tagged(3324, 0)]
_PATHS = write([1, [_PATH, [18, "m", "a"]]])
_CONDITION = write([1, [6, [8, [11, _PATH]], [10, [16, _PATH], [[17, 0], [17, 1]]]], [1, "x"]])
_UPDATE = write([1, [[19, _PATH, [25, [23, _PATH, [17, 0]], [17, 0]]], [22, [18, "m"]]], [1]])
GET, SIGN = call("GetItem", b"table", KEY, None), call("Authorize", "key", "signature", b"signed", None, "agent")
CALLS = [
    SIGN,
    call("Endpoints"),
    call("DefineKeySchema", b"table"),
    call("DefineAttributeListId", ["a", "b"]),
    call("DefineAttributeList", list_id(["v"])),
    call("GetItem", b"table", KEY, {0: _PATHS, 2: False, 3: 1}),
    call("PutItem", b"table", KEY, _VALUES, {4: _CONDITION, 7: 2}),
    call("UpdateItem", b"table", KEY, {8: _UPDATE, 7: 5}),
    call("DeleteItem", b"table", KEY, {6: 1}),
    call("Query", b"table", _CONDITION, {9: KEY, 13: 5, 14: 0, 15: 1}),
    call("Scan", b"table", {0: _PATHS, 9: write({"p": "a"}), 10: _CONDITION, 11: b"index", 16: 0, 17: 2}),
    call("BatchGetItem", {"table": [False, _PATHS, [KEY]]}, None),
    call("BatchWriteItem", {"table": [KEY, _VALUES, b"\x61b\x80", None]}, None),
    call("TransactGetItems", [b"table"], [KEY], [_PATHS], None),
    call("TransactWriteItems", [12], [b"table"], [KEY], [None], None, [2], [_CONDITION], [None], {19: "token"}),
]


class OneItemBackend:
    """Answers everything with `ITEM`. If it `enforces`, any signature will do."""

    def __init__(self):
        self.enforces, self.operations, self._lists = False, [], {list_id(["v"]): ["v"]}

    async def call(self, operation, request):
        orjson.dumps(request)
        self.operations.append(operation)
        if operation == "DescribeTable":
            return {"Table": new_table(request["TableName"], "p:S", "c:N", TableId="id")}
        responses = [{"Item": ITEM} for _ in request.get("TransactItems", ())] or {"table": [ITEM]}
        return {
            "Item": ITEM,
            "Attributes": ITEM,
            "Items": [ITEM],
            "Count": 1,
            "ScannedCount": 1,
            "Responses": responses,
        }

    async def store_list(self, its_id, names):
        self._lists[its_id] = names

    async def load_list(self, its_id):
        return self._lists.get(its_id)

    async def authorize(self, signature, *_):
        if signature is None:
            raise ApiError("MissingAuthenticationTokenException", "Sign the connection.")
        return 3.0


def new_cache():
    times = {"record_ttl_s": 9, "query_ttl_s": 9, "refresh_delay_s": 9}
    return DaxCache(OneItemBackend(), lambda: 0.0, StepRunner(SystemClock()), bytes_max=1 << 20, **times)


class Peer(asyncio.Transport):
    """The transport of one connection."""

    def __init__(self, cache):
        super().__init__()
        self.received, self.closed, self.paused = bytearray(), False, False
        self.connection = DaxConnection(cache, lambda _: Announced("host", b"\x7f\0\0\1", 1, "zone"))
        self.connection.connection_made(self)

    async def send(self, data, piece=1 << 16):
        """Send as much as the connection takes, and let it finish its work."""
        for start in range(0, len(data), piece):
            if not (self.closed or self.paused):
                self.connection.data_received(data[start : start + piece])
        await asyncio.sleep(0)
        while self.connection._task:
            await asyncio.wait([self.connection._task])
            await asyncio.sleep(0)
        await asyncio.sleep(0)

    def replies(self):
        return decoded(bytes(self.received))

    def write(self, data):
        self.received += data

    def get_write_buffer_size(self):
        return len(self.received)

    def pause_reading(self):
        self.paused = True

    def resume_reading(self):
        self.paused = False

    def is_closing(self):
        return self.closed

    def close(self):
        if not self.closed:
            self.closed = True
            asyncio.get_running_loop().call_soon(self.connection.connection_lost, None)

    abort = close
