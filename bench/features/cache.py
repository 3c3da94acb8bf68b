"""The server CPU of a cached get, against that of a get through the router. The target is at most half.

python -m bench.features.cache
"""

import argparse
import json
import random
import selectors
import socket
import sys
import time
from contextlib import ExitStack
from itertools import cycle
from statistics import median

import uvloop

from bench.harness import load
from bench.harness.calls import prepare
from bench.harness.requests import ITEM_BYTES, http_request, item_of, key_of
from bench.harness.server import cpu_seconds, exiting_on_sigterm, settle, started_cluster
from trizone.cache.control import CacheCommand, send_command
from trizone.cache.wire import cbor
from trizone.cache.wire.calls import MAGIC, METHODS, SERVICE
from trizone.cache.wire.keys import wire_key
from trizone.toolkit.local.ports import HOST

TABLE, SCHEMA, ITEMS = "cached", (("pk", "S"), ("sk", "S")), 1_000
RATIO_MAX = 0.5
_GET = next(number for number, (name, _) in METHODS.items() if name == "GetItem")
_END_OF_MAP = b"\xff"
_NO_OPTIONS = b"\xbf" + _END_OF_MAP  # a map of indefinite length, which costs more than null


@exiting_on_sigterm()
def main() -> None:
    """Print the medians for each number of connections. Exits with 1 if one misses the target."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--connections", type=int, nargs="+", default=[1, 16])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=1.5, help="of each side in a round")
    arguments = parser.parse_args()
    with started_cluster(["--dax", "--set", "dax_record_ttl=0"]) as (endpoint, pids, data):
        processes = json.loads((data / "run.json").read_text())["processes"]
        port = next(int(each["address"].rpartition(":")[2]) for each in processes if each["role"] == "cache")
        gets = _Gets(endpoint, port, pids)
        ratios = [gets.compare(each, arguments.rounds, arguments.seconds) for each in arguments.connections]
        statistics = send_command(HOST, port, None, CacheCommand("statistics"))
        assert (statistics["item_misses"], statistics["errors"]) == (ITEMS, {}), statistics
    sys.exit(max(ratios) > RATIO_MAX)


class _Gets:
    """Eventually consistent reads of the same items, both ways. Each connection has one request under way."""

    def __init__(self, endpoint: str, port: int, pids: list[int]) -> None:
        self._endpoint, self._port, self._pids = endpoint, port, pids
        prepare(endpoint, TABLE)
        items = [item_of(number, random.Random(number).randbytes) for number in range(ITEMS)]
        puts = [http_request(endpoint, "PutItem", {"TableName": TABLE, "Item": item}) for item in items]
        assert not uvloop.run(load.run(endpoint, load.all_of(puts), 16)).errors
        settle(pids)
        keys = [key_of(number) for number in range(ITEMS)]
        self._http = [http_request(endpoint, "GetItem", {"TableName": TABLE, "Key": key}) for key in keys]
        self._dax = [cbor.write(SERVICE, _GET, TABLE.encode(), wire_key(SCHEMA, key)) + _NO_OPTIONS for key in keys]
        with self._connect() as connection:
            for request, item in zip(self._dax, items, strict=True):
                connection.sendall(request)
                assert connection.recv(1 << 16).endswith(item["data"]["S"].encode() + _END_OF_MAP)

    def compare(self, connections: int, rounds: int, seconds: float) -> float:
        """Measure all processes of the cluster, with the two ways in turns. Returns the median ratio."""
        routed, cached = list[float](), list[float]()
        for _ in range(rounds):
            for costs, read in ((routed, self._routed), (cached, self._cached)):
                before = cpu_seconds(self._pids)
                count = read(connections, seconds)
                costs.append((cpu_seconds(self._pids) - before) / count * 1e6)
        ratios = [hit / get for hit, get in zip(cached, routed, strict=True)]
        print(
            f"connections {connections:>2}: router {median(routed):.0f} µs, cache {median(cached):.0f} µs, "
            f"ratio {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        )
        return median(ratios)

    def _routed(self, connections: int, seconds: float) -> int:
        measured = uvloop.run(load.run(self._endpoint, load.for_seconds(cycle(self._http), seconds), connections))
        assert not measured.errors
        return len(measured.latencies)

    def _cached(self, connections: int, seconds: float) -> int:
        requests, count, end = cycle(self._dax), 0, time.monotonic() + seconds
        with ExitStack() as stack, selectors.DefaultSelector() as selector:
            for _ in range(connections):
                connection = stack.enter_context(self._connect())
                selector.register(connection, selectors.EVENT_READ, connection)
                connection.sendall(next(requests))
            while time.monotonic() < end:
                for ready, _ in selector.select(seconds):
                    assert len(ready.data.recv(1 << 16)) > 0.9 * ITEM_BYTES  # on loopback a reply comes in one piece
                    ready.data.sendall(next(requests))
                    count += 1
        return count

    def _connect(self) -> socket.socket:
        connection = socket.create_connection((HOST, self._port), 30)
        connection.sendall(cbor.write(MAGIC, 0, None, {"UserAgent": "bench"}, 0))
        return connection


if __name__ == "__main__":
    main()
