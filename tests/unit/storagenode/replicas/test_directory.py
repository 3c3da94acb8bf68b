"""Periodic work finds the replicas that need it, and no idle ones."""

from tests.support.builders.node import LoneNode


async def test_each_watchlist_has_what_it_keeps_and_each_touched_replica_once():
    node = LoneNode()
    replicas = node.replicas
    for id_ in (1, 2, 3):
        node.follower(id_).splitting.children_durable = id_ == 2
    marked = replicas.watchlist(lambda hosted: hosted.splitting.children_durable)
    other = replicas.watchlist(lambda _: False)

    def twice(watchlist):
        return [[hosted.partition_id for hosted in watchlist()] for _ in range(2)]

    assert twice(marked) == [[1, 2, 3], [2]]
    assert twice(other) == [[1, 2, 3], []]
    replicas.open[3].splitting.children_durable = True
    del replicas.open[2]
    replicas.touched.update({1, 2, 3})
    assert twice(marked) == [[1, 3], [3]]
    assert twice(other) == [[1, 3], []]
