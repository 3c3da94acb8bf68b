"""The entries that leaders keep for absent followers are bounded over the whole node."""

from tests.support.builders.node import LoneNode, commit
from tests.support.builders.writes import HostedLeader
from tests.support.samples.partition import item
from trizone.storagenode.replicas.entry_caches import shrink_caches


def leader(applied):
    """Return a leader's core with ten entries of 10 kB after its first two. One follower has none of them."""
    writer = HostedLeader(LoneNode().leader())
    for number in range(10):
        writer.put(item("a", number, v={"S": "x" * 10_000}))
    commit(writer.hosted, applied)
    return writer.hosted.replica


async def test_over_the_bound_each_keeps_its_newest_entries_and_all_that_are_not_applied():
    replicas = [leader(12), leader(12), leader(4)]
    shrink_caches(replicas, 400_000)
    assert [each.log.memory_first for each in replicas] == [1, 1, 1]
    shrink_caches(replicas, 100_000)
    assert [each.log.memory_first for each in replicas] == [10, 10, 5]
