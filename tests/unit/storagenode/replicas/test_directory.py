"""Periodic work finds the replicas that need it, and no idle ones."""

from types import SimpleNamespace

from trizone.storagenode.replicas.directory import ReplicaDirectory


def test_each_watchlist_has_what_it_keeps_and_each_touched_replica_once():
    replicas = ReplicaDirectory()
    replicas.open.update({id_: SimpleNamespace(partition_id=id_, marks=id_ == 2) for id_ in (1, 2, 3)})
    marked, other = replicas.watchlist(lambda hosted: hosted.marks), replicas.watchlist(lambda _: False)

    def twice(watchlist):
        return [[hosted.partition_id for hosted in watchlist()] for _ in range(2)]

    assert twice(marked) == [[1, 2, 3], [2]]
    assert twice(other) == [[1, 2, 3], []]
    replicas.open[3].marks = True
    del replicas.open[2]
    replicas.touched.update({1, 2, 3})
    assert twice(marked) == [[1, 3], [3]]
    assert twice(other) == [[1, 3], []]
