"""Has the storage nodes verify the stores of a table or an index that was just filled, before it serves.

A *store* holds one replica's rows on its node's disk. A node repairs any damage that it finds, so the caller only polls
until the checks have ended. The *scrub* is the node's periodic check of all its stores.
"""

import asyncio
from collections.abc import Callable
from typing import Final

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.transport import Transport, TransportError
from trizone.cluster.wire import node_pb2

VERIFY_METHOD: Final = "Node/Verify"
ANSWER_AFTER_S: Final = 0.5
"""A node answers after this time even if it has not finished."""
CALL_TIMEOUT_S: Final = 4 * ANSWER_AFTER_S
CHECKED_BYTES_MIN = 1 << 20
"""Callers leave a smaller load to the checks of each read and to the scrub, so that small jobs wait for no node."""


async def verify_stores(
    transport: Transport,
    topology: Callable[[], Topology],
    table: int,
    on_checked: Callable[[int, int], None] = lambda _done, _total: None,
) -> None:
    """Return once each replica of the table is verified, or known to be damaged, so that it waits for its repair.

    A node that does not answer is passed over, because a job must finish with a zone down. Its scrub checks it later.
    A split verifies the rows that it copies. `on_checked` gets the numbers of ended and of all checks, from 0 on.
    """
    partitions: dict[int, list[int]] = {}  # by node
    for partition in topology().partitions_of(table):
        for replica in partition.replicas:
            partitions.setdefault(replica.node, []).append(partition.id)

    done, total = 0, sum(map(len, partitions.values()))
    on_checked(done, total)

    async def verify_on(node: int) -> None:
        nonlocal done
        for partition in partitions[node]:
            request = node_pb2.VerifyRequest(cluster_id=topology().cluster_id, partition=partition).SerializeToString()
            has_ended = False
            while not has_ended and (place := topology().node(node)) is not None:
                try:
                    reply = await transport.call(
                        place.address, VERIFY_METHOD, request, CALL_TIMEOUT_S, Envelope(place.id)
                    )
                except TransportError:
                    return
                has_ended = node_pb2.VerifyReply.FromString(reply).has_ended
            on_checked(done := done + 1, total)

    async with asyncio.TaskGroup() as group:
        for node in partitions:
            group.create_task(verify_on(node))
