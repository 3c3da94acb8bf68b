"""Calls to the cache in DAX's protocol, which is encoded here with the cache's own codec."""

import socket
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from typing import Any

from bench.harness.calls import TIMEOUT_S
from bench.harness.server import run_files
from bench.width.cases.items import KEYS
from bench.width.cases.queries import COLLECTION, records_table
from bench.width.clusters import CaseError, Setup
from bench.width.shapes import Item, key, number
from bench.width.trial import Case, Trial
from trizone.cache.wire import cbor
from trizone.cache.wire.calls import MAGIC, METHODS, SERVICE
from trizone.cache.wire.keys import wire_key
from trizone.cache.wire.results import Encoder
from trizone.cluster.runtime.steps import at_once

_SCHEMA = (("pk", "S"), ("sk", "S"))
_METHOD_IDS = {name: method for method, (name, _) in METHODS.items()}
_WANTS_FRAMES = 1
_FRAME_HEADER_BYTES = 8
_NO_ERROR_CODES = cbor.write([])
# The protocol's numbers of options, and of the nodes of an expression.
_CONSISTENT_READ, _LIMIT = 2, 13
_FORMAT, _EQUAL, _VARIABLE, _PATH = 1, 0, 17, 18


def _call(method: str, *arguments: Any) -> bytes:
    return cbor.write(SERVICE, _METHOD_IDS[method], *arguments)


class _Connection:
    """A connection whose replies come in frames, so that the client need not decode them."""

    def __init__(self, address: str) -> None:
        host, _, port = address.rpartition(":")
        self._socket = socket.create_connection((host, int(port)), TIMEOUT_S)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._replies = self._socket.makefile("rb")
        self.send = self._socket.sendall
        self.send(cbor.write(MAGIC, _WANTS_FRAMES, None, {"UserAgent": "bench"}, 0))

    def receive(self) -> None:
        """Read one reply. Raises CaseError if it is an error."""
        length = int.from_bytes(self._replies.read(_FRAME_HEADER_BYTES)[:4])
        reply = self._replies.read(max(0, length - _FRAME_HEADER_BYTES))
        if not reply.startswith(_NO_ERROR_CODES):
            raise CaseError(f"The cache answered {reply[:200]!r}.")

    def close(self) -> None:
        """End the connection."""
        self._replies.close()
        self._socket.close()


def _send(trial: Trial, call_of: Callable[[int], bytes], *preparations: bytes) -> None:
    """Measure waves of one call on each connection, after the calls that prepare the cache."""
    (cache,) = (each for each in run_files(trial.cluster.data)[0]["processes"] if each["role"] == "cache")
    connections = [_Connection(cache["address"]) for _ in range(trial.pace.connections)]

    def wave(serial: int) -> int:
        for position, connection in enumerate(connections):
            connection.send(call_of(serial * len(connections) + position))
        for connection in connections:
            connection.receive()
        return len(connections)

    with ExitStack() as stack:
        for connection in connections:
            stack.callback(connection.close)
        for preparation in preparations:
            connections[0].send(preparation)
            connections[0].receive()
        trial.repeat(wave)


def _get(trial: Trial, *, is_consistent: bool) -> None:
    item_key = key(trial.cluster.new_name())
    table = trial.cluster.shared_table([item_key | trial.shapes.attributes(trial.size)])
    call = _call("GetItem", table.encode(), wire_key(_SCHEMA, item_key), {_CONSISTENT_READ: is_consistent})
    _send(trial, lambda _: call)


def _put(trial: Trial) -> None:
    table, content = trial.cluster.shared_table().encode(), trial.shapes.attributes(trial.size)

    def call_of(serial: int) -> bytes:
        item: Item = key(serial % KEYS) | content | {"revision": number(serial)}
        return _call("PutItem", table, wire_key(_SCHEMA, item), at_once(Encoder().values(_SCHEMA, item)), None)

    _send(trial, call_of, _call("DefineAttributeListId", sorted([*content, "revision"])))


def _query(trial: Trial, *, is_consistent: bool) -> None:
    condition = cbor.write([_FORMAT, [_EQUAL, [_PATH, "pk"], [_VARIABLE, 0]], [COLLECTION]])
    options = {_CONSISTENT_READ: is_consistent, _LIMIT: trial.size}
    call = _call("Query", records_table(trial).encode(), condition, options)
    _send(trial, lambda _: call)


_case = partial(Case, setup=Setup.DAX)
CASES = [
    _case("dax-get-cached", partial(_get, is_consistent=False), 10, "get"),
    _case("dax-get-consistent", partial(_get, is_consistent=True), 10, "get"),
    _case("dax-put", _put, 10),
    _case("dax-query-cached", partial(_query, is_consistent=False), 100, "get"),
    _case("dax-query-consistent", partial(_query, is_consistent=True), 100, "get"),
]
