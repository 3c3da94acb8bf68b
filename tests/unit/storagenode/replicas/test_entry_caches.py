"""The entries that leaders keep for absent followers are bounded over the whole node."""

from types import SimpleNamespace

from trizone.replication.log import Log, LogSummary
from trizone.replication.messages import Entry
from trizone.storagenode.replicas.entry_caches import shrink_caches


def leader(applied):
    log = Log(LogSummary())
    log.append([Entry(1, position, bytes(10_000)) for position in range(1, 11)])
    return SimpleNamespace(log=log, applied=applied)


def test_over_the_bound_each_keeps_its_newest_entries_and_all_that_are_not_applied():
    replicas = [leader(10), leader(10), leader(2)]
    shrink_caches(replicas, 400_000)
    assert [each.log.memory_first for each in replicas] == [1, 1, 1]
    shrink_caches(replicas, 100_000)
    assert [each.log.memory_first for each in replicas] == [8, 8, 3]
