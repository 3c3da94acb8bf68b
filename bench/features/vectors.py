"""Vector searches beside a bare numpy search of the same matrix: python -m bench.features.vectors

Also what they cost the gets of another client, their memory, and the first search after a failover.
"""

import argparse
import asyncio
import itertools
import shlex
import statistics
import time
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

import numpy as np
import orjson
from numpy.typing import NDArray

from bench.harness import load
from bench.harness.requests import Requests, create_table, key_of
from bench.harness.server import anonymous_megabytes, exiting_on_sigterm, settle, started_cluster
from trizone.faults import Faults
from trizone.toolkit.client import connect
from trizone.toolkit.client.router_client import RouterClient

TABLE, INDEX, TOP = "vectors", "nearest", 10
BATCH_ITEMS, ROUNDS, SEARCHES, GET_CONNECTIONS, GET_SECONDS = 25, 5, 20, 4, 2.0


@exiting_on_sigterm()
def main() -> None:
    """Print one line for each measurement."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--vectors", type=int, default=100_000)
    parser.add_argument("--dimensions", type=int, default=768)
    parser.add_argument("--up", default="", metavar="OPTIONS", help="for trizone up")
    options = parser.parse_args()
    random = np.random.default_rng(1)
    matrix, queries = (
        random.standard_normal((rows, options.dimensions), np.float32) for rows in (options.vectors, SEARCHES)
    )
    with started_cluster(shlex.split(options.up)) as (endpoint, pids, data), connect(data).api() as client:
        requests = Requests(endpoint, TABLE)
        _fill(client, requests, matrix)
        settle(pids)
        before, bodies = anonymous_megabytes(pids), [_search_request(query) for query in queries]
        print(f"first search: {_seconds(lambda: client.call('SearchVectors', **bodies[0])):.2f} s")
        print(f"memory: {anonymous_megabytes(pids) - before:.0f} MB more, for a matrix of {matrix.nbytes / 1e6:.0f} MB")
        _compare(client, requests, matrix, queries)
        asyncio.run(_gets_beside(requests, [requests.raw("SearchVectors", body) for body in bodies], len(matrix)))
        with Faults(endpoint).kill(table=TABLE, index=INDEX):
            seconds = [_seconds(lambda: client.call("SearchVectors", **bodies[0])) for _ in range(2)]
        print(f"after its leader is killed: first search {seconds[0]:.2f} s, second {seconds[1]:.3f} s")


def _numbers(vector: NDArray[np.float32]) -> list[dict[str, str]]:
    return [{"N": text} for text in orjson.dumps(vector, option=orjson.OPT_SERIALIZE_NUMPY)[1:-1].decode().split(",")]


def _search_request(query: NDArray[np.float32]) -> dict[str, Any]:
    return {"TableName": TABLE, "IndexName": INDEX, "SearchVector": _numbers(query), "TopK": TOP}


def _fill(client: RouterClient, requests: Requests, matrix: NDArray[np.float32]) -> None:
    index = {"IndexName": INDEX, "VectorAttribute": {"AttributeName": "v"}, "Dimensions": matrix.shape[1]}
    index |= {"DistanceFunction": "COSINE", "Projection": {"ProjectionType": "ALL"}}
    client.call("CreateTable", **create_table(TABLE), VectorIndexes=[index])

    def batches() -> Iterator[bytes]:
        for first in range(0, len(matrix), BATCH_ITEMS):
            rows = enumerate(matrix[first : first + BATCH_ITEMS], first)
            puts = [{"PutRequest": {"Item": key_of(at) | {"v": {"L": _numbers(row)}}}} for at, row in rows]
            yield requests.raw("BatchWriteItem", {"RequestItems": {TABLE: puts}})

    began, left = time.monotonic(), batches()
    assert not asyncio.run(load.run(requests.endpoint, lambda: next(left, None), 4)).errors
    written = time.monotonic() - began
    while client.call("DescribeTable", TableName=TABLE)["Table"]["VectorIndexes"][0]["ItemCount"] < len(matrix):
        time.sleep(0.2)
    print(f"written in {written:.0f} s, indexed after {time.monotonic() - began:.0f} s", flush=True)


def _compare(
    client: RouterClient, requests: Requests, matrix: NDArray[np.float32], queries: NDArray[np.float32]
) -> None:
    """In turns. The bare search has its rows normalised beforehand, and as many threads as numpy takes."""
    unit = matrix / np.linalg.norm(matrix, axis=1, keepdims=True)

    def bare(query: NDArray[np.float32]) -> list[int]:
        best = np.argpartition(scores := unit @ query, -TOP)[-TOP:]
        return [int(at) for at in best[np.argsort(-scores[best])]]

    for query in queries:
        found = client.call("SearchVectors", **_search_request(query))["SearchResults"]
        assert [each["Item"] for each in found] == [key_of(at) for at in bare(query)]
    searches, ours, theirs = [requests.raw("SearchVectors", _search_request(each)) for each in queries], [], []
    for _ in range(ROUNDS):
        theirs += [_seconds(partial(bare, query)) for query in queries]
        time.sleep(0.3)  # numpy's threads spin for a while
        ours += asyncio.run(load.run(requests.endpoint, load.all_of(searches), 1)).latencies
    own, other = statistics.median(ours), statistics.median(theirs)
    print(f"search: {own * 1000:.1f} ms, bare numpy {other * 1000:.1f} ms, ratio {own / other:.2f}", flush=True)


async def _gets_beside(requests: Requests, searches: list[bytes], items: int) -> None:
    """In turns: gets of the same table alone, and beside a client that searches without a pause."""
    keys = (key_of(at * 7919 % items) for at in range(2_000))
    gets = itertools.cycle([requests.raw("GetItem", {"TableName": TABLE, "Key": key}) for key in keys])

    async def run(sent: Iterator[bytes], connections: int) -> load.Measured:
        return await load.run(requests.endpoint, load.for_seconds(sent, GET_SECONDS), connections)

    alone, beside, searched = load.Measured(), load.Measured(), load.Measured()
    for _ in range(ROUNDS):
        alone.add(await run(gets, GET_CONNECTIONS))
        both = await asyncio.gather(run(gets, GET_CONNECTIONS), run(itertools.cycle(searches), 1))
        beside.add(both[0])
        searched.add(both[1])
    assert alone.errors + beside.errors + searched.errors == 0
    calm, busy = alone.percentile(0.99), beside.percentile(0.99)
    print(
        f"p99 of gets: {calm * 1000:.2f} ms alone, {busy * 1000:.2f} ms beside searches, ratio {busy / calm:.2f}; "
        f"those searches took {searched.percentile(0.5) * 1000:.1f} ms",
        flush=True,
    )


def _seconds(work: Callable[[], object]) -> float:
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


if __name__ == "__main__":
    main()
