"""Asks every partition of a key range once, also while partitions split."""

import asyncio
from collections.abc import Awaitable, Callable

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.key_range import ALL_KEYS, KeyRange
from trizone.cluster.requests.call import PartitionSplitError
from trizone.cluster.requests.partition_map import RoutingView


async def fan_out[Result](
    view: RoutingView, table: int, ask: Callable[[Partition], Awaitable[Result]], keys: KeyRange = ALL_KEYS
) -> list[Result]:
    """The results of `ask` for the partitions that overlap `keys`, in key order. All are asked at once.

    If `ask` raises PartitionSplitError, the partition's children take its place. Other errors propagate.
    """

    async def results_of(partition: Partition) -> list[Result]:
        try:
            return [await ask(partition)]
        except PartitionSplitError:
            if any(each.id == partition.id for each in view.topology.partitions_of(table)):
                raise  # the view does not show the children, so asking again would never end
            common = KeyRange(max(keys.low, partition.low), min(keys.high, partition.high))
            return await fan_out(view, table, ask, common)

    partitions = [each for each in view.topology.partitions_of(table) if each.low < keys.high and keys.low < each.high]
    return [result for results in await asyncio.gather(*map(results_of, partitions)) for result in results]
