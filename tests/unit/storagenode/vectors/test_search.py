"""Searches of one replica equal a brute-force search, whatever the cache holds and whenever writes come."""

from random import Random

import pytest

from tests.support.samples.vectors import distance, numbers, random_vector
from tests.support.tiers import tiered
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.expressions.request import compile_request
from trizone.dynamo.indexes import projection_of
from trizone.dynamo.keys import base_hash
from trizone.dynamo.table import Index, KeySchema, Table, VectorSpace
from trizone.dynamo.values import canonical_item, load
from trizone.dynamo.vectors.floats import packed
from trizone.dynamo.vectors.rows import filter_hash
from trizone.storagenode.state.stale_reads import RowHistory
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.storage.store import WriteBatch
from trizone.storagenode.vectors import blocks, results, search
from trizone.storagenode.vectors.cache import IDLE_SECONDS, ReplicaBlocks, VectorCache

FUNCTIONS = ("COSINE", "EUCLIDEAN", "DOT_PRODUCT")


@pytest.fixture(autouse=True)
def small_blocks(monkeypatch):
    monkeypatch.setattr(blocks, "BLOCK_ROWS", 16)
    monkeypatch.setattr(blocks, "STALE_ROWS_MIN", 4)
    monkeypatch.setattr(search, "STEP_BYTES", 5 * search.ROW_BYTES_MIN)


class IndexReplica:
    """`items` maps an id to its vector and colour."""

    def __init__(self, function="EUCLIDEAN", dimensions=3, cache=None):
        self.space = VectorSpace("v", dimensions, function, ("colour",))
        table = Table(1, "t", 1, {"id": "N", "colour": "S"}, KeySchema(("id",)), 0.0)
        self._projection = projection_of(table, Index("i", KeySchema(()), "ALL", vector=self.space))
        self.store, self.items, self.history = memory_store(), {}, None
        self.blocks = ReplicaBlocks(cache or VectorCache(1 << 30, lambda: 0.0), self.store)

    def write(self, id_, vector=None, colour="red"):
        key, stored = key_of(id_), None
        self.items.pop(id_, None)
        if vector is not None:
            self.items[id_] = vector, colour
            item = canonical_item({"id": {"N": str(id_)}, "v": {"L": numbers(vector)}, "colour": {"S": colour}})
            entry = self._projection.entry(b"%d" % id_, item, b"", 0)
            stored = codec.encode(key, entry.body, (0, 0, entry.size, 0, 0))
        batch = WriteBatch(items={key: stored})
        if self.history:
            self.history.record(batch, 0.0)
        self.blocks.before_write(batch)
        self.store.write(batch)

    def begin(self, vector, top, colour=None, after=None, **members):
        filters = {0: filter_hash({"S": colour})} if colour else {}
        wanted = storage_pb2.Search(vector=packed(numbers(vector)), filters=filters, after=after)
        return search.VectorSearch(
            storage_pb2.Query(search=wanted, limit=top, **members), ALL_KEYS, self.space, self.blocks
        )

    def steps(self, running):
        """Pauses wherever others may run. Returns the reply, and each item as it was when its round began."""
        seen = {}
        while not running.is_done:
            if (round_ := running.next_round(self.history or self.store)) is not None:
                covered = round_.before
                seen |= {id_: each for id_, each in self.items.items() if covered.low <= key_of(id_) < covered.high}
                yield
                running.take(round_, [part() for part in round_.parts(1 + len(seen) % 3)])
                running.end_round(round_)
            yield
        return running.ranking.reply(), seen

    def search(self, *given, **named):
        steps = self.steps(self.begin(*given, **named))
        try:
            while True:
                next(steps)
        except StopIteration as end:
            return end.value[0]


def key_of(id_):
    return base_hash(b"%d" % id_)


def ids(reply):
    return [int(load(hit.item)["id"]["N"]) for hit in reply.hits]


def checked_search(replica, random, style):
    function, vector = replica.space.distance, random_vector(random, replica.space.dimensions, style)
    top, colour = random.choice((1, 5, 100)), random.choice((None, "red", "blue", "none"))
    reply, seen = yield from replica.steps(replica.begin(vector, top, colour))
    wanted = {id_: distance(function, each, vector) for id_, (each, its) in seen.items() if colour in (None, its)}
    close = {"rel": 1e-13, "abs": 1e-14 if function == "COSINE" or style == "plain" else 0}  # sums that cancel
    assert [hit.distance for hit in reply.hits] == pytest.approx(sorted(wanted.values())[:top], **close)
    assert [hit.distance for hit in reply.hits] == pytest.approx([wanted[id_] for id_ in ids(reply)], **close)
    assert [load(hit.item)["colour"]["S"] for hit in reply.hits] == [seen[id_][1] for id_ in ids(reply)]
    assert len(set(ids(reply))) == len(reply.hits)
    if style == "ties" and function != "COSINE":
        assert ids(reply) == sorted(wanted, key=lambda id_: (wanted[id_], key_of(id_)))[:top]


@pytest.mark.parametrize("seeds", tiered([range(5)], slow=[range(5, 15)], soak=[range(15, 600)]))
@pytest.mark.timeout(600)
def test_searches_beside_writes_and_each_other_are_exact(seeds):
    for seed in seeds:
        random, now = Random(seed), [0.0]
        style = ("plain", "ties", "offset", "huge", "tiny")[seed % 5]
        limit = random.choice((0, 30_000, 60_000, 1 << 30))
        cache = VectorCache(limit, lambda now=now: now[0])
        replica, running = IndexReplica(FUNCTIONS[seed % 3], random.choice((1, 3, 20)), cache), []
        for step in range(500):
            now[0] += random.choice((0, 0, 0, IDLE_SECONDS))
            if step < 80 or random.random() < 0.25:
                vector = random_vector(random, replica.space.dimensions, style) if random.random() < 0.8 else None
                replica.write(random.randrange(120), vector, random.choice(["red"] * 9 + ["blue"]))
            elif len(running) < 3:
                running.append(checked_search(replica, random, style))
            elif next(chosen := random.choice(running), "ended") == "ended":
                running.remove(chosen)
            assert cache.size <= limit, seed
        for each in running:
            list(each)
        replica.blocks.clear()
        assert (cache.size, replica.blocks.watching) == (0, [])


def filled(count=100, **given):
    replica = IndexReplica(**given)
    for id_ in range(count):
        replica.write(id_, [id_, 0, 0.1])
    return replica


def rows_read(replica, monkeypatch):
    opened, read = codec.opened, []
    with monkeypatch.context() as patch:
        patch.setattr(codec, "opened", lambda *given: read.append(1) or opened(*given))
        assert ids(replica.search([0, 0, 0], 1)) == [0]
    return len(read)


def test_a_later_search_reads_only_what_was_written_and_what_it_returns(monkeypatch):
    replica = filled()
    assert rows_read(replica, monkeypatch) > 100
    replica.write(7, [7, 7, 7])
    assert [rows_read(replica, monkeypatch) for _ in range(2)] == [2, 1]


def test_a_step_copies_no_more_than_its_share_of_blocks(monkeypatch):
    replica, copies = filled(), []
    replica.search([0, 0, 0], 1)
    monkeypatch.setattr(search, "STEP_BYTES", 1_000)
    monkeypatch.setattr(search, "ROW_BYTES_MIN", 1)
    reallocate = blocks.VectorBlock._reallocate
    monkeypatch.setattr(blocks.VectorBlock, "_reallocate", lambda *given: copies.append(1) or reallocate(*given))
    each_step = []
    for _ in range(4):
        for block in replica.blocks._blocks:
            replica.write(
                next(id_ for id_ in range(100) if key_of(id_) >= block.low and key_of(id_) < block.high), [1, 1, 1]
            )
        for _ in replica.steps(replica.begin([0, 0, 0], 1)):
            each_step.append(len(copies))
            copies.clear()
    assert (max(each_step), sum(each_step) >= 6) == (1, True)


def test_an_index_beyond_the_limit_keeps_its_part_until_another_needs_the_room(monkeypatch):
    now = [0.0]
    cache = VectorCache(60_000, lambda: now[0])
    large, other = filled(cache=cache), filled(30, cache=cache)
    cold = rows_read(large, monkeypatch)
    now[0] += 100
    assert 16 < rows_read(large, monkeypatch) < cold - 40
    assert min(rows_read(other, monkeypatch) for _ in range(2)) > 15
    now[0] += 100
    assert [rows_read(other, monkeypatch) for _ in range(2)][1] == 1


@pytest.mark.parametrize(("held", "max_bytes"), [(300, 0), (1 << 20, 1), (1 << 20, 200)])
def test_results_that_are_cut_short_continue_without_a_gap(monkeypatch, held, max_bytes):
    monkeypatch.setattr(results, "HELD_BYTES_MAX", held)
    replica, found, after, replies = filled(), [], None, 0
    for id_ in range(10, 20):
        replica.write(id_, [10, 0, 0.1])
    while len(found) < 40:
        reply = replica.search([0, 0, 0], 40 - len(found), after=after, max_bytes=max_bytes)
        found, after, replies = found + ids(reply), reply.hits[-1], replies + 1
        assert bool(reply.last_key) == (len(found) < 40)
    assert (found, replies > 5) == ([*range(10), *sorted(range(10, 20), key=key_of), *range(20, 40)], True)


def test_the_vector_is_returned_only_on_request_and_in_its_shortest_form():
    replica = IndexReplica()
    replica.write(1, [0.1, -0.0, 1.23456789e-7])
    (hit,) = replica.search([0, 0, 0], 1).hits
    assert (load(hit.item), hit.size) == ({"id": {"N": "1"}, "colour": {"S": "red"}}, 13)
    projection = compile_request("GetItem", {"ProjectionExpression": "v, absent"}).encoded_projection
    (hit,) = replica.search([0, 0, 0], 1, projection=projection).hits
    assert load(hit.item) == {"v": {"L": [{"N": "0.1"}, {"N": "0"}, {"N": "0.00000012345679"}]}}


def test_a_lagging_search_sees_the_past_and_leaves_the_cache_in_the_present():
    replica = filled()
    replica.search([0, 0, 0], 2)
    replica.history = RowHistory(replica.store)
    replica.write(0)
    assert ids(replica.search([0, 0, 0], 2)) == [0, 1]
    replica.history = None
    assert ids(replica.search([0, 0, 0], 2)) == [1, 2]


@pytest.mark.parametrize("is_cached", [False, True])
def test_a_damaged_row_is_never_scored(is_cached):
    replica = filled()
    if is_cached:
        replica.search([0, 0, 0], 1)
    stored = replica.store.get(key_of(50))
    replica.blocks.before_write(batch := WriteBatch(items={key_of(50): stored[:30] + b"x" + stored[31:]}))
    replica.store.write(batch)
    for _ in range(2):
        with pytest.raises(codec.CorruptItem):
            replica.search([0, 0, 0], 1)
