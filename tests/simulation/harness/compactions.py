"""Compacts a simulated node's store, whether or not that is due."""

import asyncio

from tests.support.waiting import until
from trizone.storagenode.storage.custody import is_settled


def compact(member, hosted):
    """Start a compaction. The task returns whether the copy has taken over."""
    return member.process.start(member.node.upkeep.compactor._compact(hosted))


async def prepare_compaction(member, hosted):
    """Copy the whole store. Return the function that tries the swap, and returns whether that has worked."""
    replacer, is_copied, may_swap = member.node.parts.replacer, asyncio.Event(), asyncio.Event()

    async def wait_and_replace(*arguments):
        del replacer.replace
        is_copied.set()
        await may_swap.wait()
        return await replacer.replace(*arguments)

    async def finish():
        may_swap.set()
        return await compaction

    replacer.replace = wait_and_replace
    compaction = compact(member, hosted)
    assert await until(is_copied.is_set, 60)
    return finish


def has_one_generation(member):
    """Return whether all of the node's stores are in their own folders, and no other is left."""
    return all(is_settled(each.store) for each in member.hosted_all()) and not any(member.folder.glob("partitions.*/*"))
