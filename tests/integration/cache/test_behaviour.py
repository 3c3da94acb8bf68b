"""What is cached and for how long, as docs/using/dax.md says, and the mutants that these checks find."""

import asyncio

import pytest

from tests.integration.cache.client import IF_NEW, STRONG, CallError, table_request
from tests.support.mutants.observing import observing
from tests.support.mutants.patches import edited, nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.waiting import eventually_async
from trizone.cache import backend, cache, locks, name_lists, reads, store, writes
from trizone.cache.wire import cbor, results

OLD, NEW, HIDDEN = {"v": 1}, {"v": 2}, {"v": 3}
LIFETIME_S = 300


# --- reads ---


async def test_a_batch_compares_numbers_as_written_like_the_router(world):
    numeric = {"AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}]}
    await world.router.call("CreateTable", table_request("numbers") | numeric)
    keys = [{"id": {"N": text}} for text in ("1", "1.0")]
    await world.router.call("PutItem", {"TableName": "numbers", "Item": keys[0]})
    routed = await world.router.call("BatchGetItem", {"RequestItems": {"numbers": {"Keys": keys}}})
    one, one_point_zero = cbor.write(1), cbor.write(cbor.Tagged(4, [-1, 10]))
    for strong in (False, False, True):  # a miss, a hit, and neither
        found, _ = await world.dax.call("BatchGetItem", {"numbers": [strong, None, [one, one_point_zero]]}, None)
        assert found["numbers"][::2] == [one for _ in routed["Responses"]["numbers"]] == [one, one]
    with pytest.raises(CallError, match="duplicates"):
        await world.dax.call("BatchGetItem", {"numbers": [False, None, [one, one]]}, None)


async def test_a_write_that_bypasses_the_cache_is_unseen_for_one_lifetime(world):
    async def seen():
        return [await world.dax.get("a"), (await world.dax.query("a"))["a"], (await world.dax.scan())["a"]]

    await world.bypass("a", OLD)
    assert await seen() == [OLD] * 3
    await world.bypass("a", NEW)
    world.now += LIFETIME_S - 1
    assert await seen() == [OLD] * 3
    world.cache.advance(1)
    assert await seen() == [NEW] * 3
    counts = world.cache.statistics()
    assert (counts.item_hits, counts.item_misses, counts.query_hits, counts.query_misses) == (1, 2, 2, 4)


@pytest.mark.parametrize("prefix", ["", "arn:aws:dynamodb:us-east-1:000000000000:table/"])
async def test_a_batch_uses_the_item_cache_key_by_key(world, prefix):
    await world.dax.put("a", OLD)
    world.dax.table = prefix + world.table
    for key in "ab":
        await world.bypass(key, NEW)
    assert await world.dax.get_batch("abc") == {"a": OLD, "b": NEW}
    for key in "bc":
        await world.bypass(key, HIDDEN)
    assert [await world.dax.get(key) for key in "bc"] == [NEW, None]


async def test_whole_items_are_cached_and_projected_on_the_way_out(world):
    only_w, table = cbor.write([1, [[18, "w"]]]), world.table
    await world.bypass("a", {"v": 1, "w": 5})
    await world.bypass("b", OLD)
    for _ in range(2):
        assert await world.dax.call("GetItem", table.encode(), b"a", {0: only_w}) == {0: {0: 5}}
        found, _ = await world.dax.call("BatchGetItem", {table: [False, only_w, [b"a", b"b", b"c"]]}, None)
        assert found == {table: [{0: 5}, {}]}
        await world.bypass("a", HIDDEN)
    assert await world.dax.get("a") == {"v": 1, "w": 5}


async def test_queries_are_cached_by_their_parameters_and_fill_no_items(world):
    await world.bypass("a", OLD)
    assert await world.dax.query("a") == await world.dax.scan() == {"a": OLD}
    await world.bypass("a", NEW)
    assert await world.dax.query("b") == {}
    assert await world.dax.query("a", {13: 5}) == await world.dax.scan({13: 5}) == {"a": NEW}
    assert await world.dax.get("a") == NEW


async def test_missing_items_and_empty_results_are_cached(world):
    for _ in range(2):
        assert [await world.dax.get("a"), await world.dax.query("a"), await world.dax.scan()] == [None, {}, {}]
        await world.bypass("a", NEW)


async def test_strong_reads_neither_use_nor_fill_the_caches(world):
    dax = world.dax
    for item in (OLD, HIDDEN):
        await world.bypass("a", item)
        assert await dax.get("a", STRONG) == await dax.transact_get("a") == item
        assert await dax.query("a", STRONG) == await dax.scan(STRONG) == await dax.get_batch("a", True) == {"a": item}
        await world.bypass("a", NEW)
        assert {"a": await dax.get("a")} == await dax.query("a") == await dax.scan() == {"a": NEW}


async def test_a_lifetime_of_zero_keeps_items_forever_and_queries_never(world):
    await world.restart(dax_record_ttl=0, dax_query_ttl=0)
    await world.dax.put("a", OLD)
    await world.dax.query("a")
    await world.bypass("a", NEW)
    assert await world.dax.query("a") == {"a": NEW}
    world.cache.advance(1e9)
    assert await world.dax.get("a") == OLD


async def test_the_least_recently_used_entries_make_room(world):
    await world.restart(dax_bytes_max=70_000)
    large = {"text": "x" * 10_000}  # an entry has it twice, so three fit
    for key in "abc":
        await world.dax.put(key, large)
        await world.bypass(key, NEW)
    await world.dax.get("a")
    await world.dax.put("d", large)
    assert [await world.dax.get(key) for key in "abc"] == [large, NEW, large]
    await world.dax.put("a", too_large := {"text": "x" * 70_000})
    assert await world.dax.get("a") == too_large
    assert world.cache.statistics().evictions == 1
    for limit in range(1, 10):
        await world.dax.query("d", {13: limit})
        assert 40_000 < world.cache.statistics().bytes <= 70_000
    assert await world.dax.get("c") == NEW


# --- writes ---

WRITES = {
    "put": (lambda dax: dax.put("a", NEW), NEW),
    "update": (lambda dax: dax.update("a", "w", 5), OLD | {"w": 5}),
    "update with old values": (lambda dax: dax.update("a", "w", 5, returns=2), OLD | {"w": 5}),
    "update with changed values": (lambda dax: dax.update("a", "w", 5, returns=5), OLD | {"w": 5}),
    "delete": (lambda dax: dax.delete("a"), None),
    "batch put": (lambda dax: dax.write_batch({"a": NEW}), NEW),
    "batch delete": (lambda dax: dax.write_batch({"a": None}), None),
}
ALL_WRITES = WRITES | {"transaction": (lambda dax: dax.transact_put("a", NEW), NEW)}


async def test_a_write_reaches_the_table_and_the_cache_with_a_new_lifetime(world):
    for name, (write, expected) in WRITES.items():
        await world.dax.put("a", OLD)
        world.now += LIFETIME_S - 1
        await write(world.dax)
        assert await world.dax.get("a", STRONG) == expected, name
        await world.bypass("a", HIDDEN)
        world.now += LIFETIME_S - 1
        assert await world.dax.get("a") == expected, name
        world.now += 1
        assert await world.dax.get("a") == HIDDEN, name


async def test_a_transaction_replies_first_and_refreshes_later(world):
    async def is_refreshed():
        return await world.dax.get("a") == NEW

    await world.restart(dax_refresh_delay=60)
    await world.dax.put("a", OLD)
    await world.dax.transact_put("a", NEW)
    world.cache.advance(59)
    assert [await world.dax.get("a", STRONG), await world.dax.get("a")] == [NEW, OLD]
    world.cache.advance(1)
    await eventually_async(is_refreshed)
    assert world.cache.statistics().item_misses == 0


async def test_a_failed_write_caches_nothing(world):
    await world.dax.put("a", OLD)
    await world.bypass("a", HIDDEN)
    with pytest.raises(CallError, match="ConditionalCheckFailed"):
        await world.dax.put("a", NEW, IF_NEW)
    assert await world.dax.get("a") == OLD


async def test_no_write_invalidates_a_query(world):
    await world.bypass("a", OLD)
    await world.dax.query("a"), await world.dax.scan()
    for name, (write, _) in ALL_WRITES.items():
        await write(world.dax)
        assert await world.dax.query("a") == await world.dax.scan() == {"a": OLD}, name


async def test_other_operations_are_unsupported(world, monkeypatch):
    monkeypatch.setattr("tests.integration.cache.client.NUMBERS", {"CreateTable": 7})
    with pytest.raises(CallError, match="unknown"):
        await world.dax.call("CreateTable")


# --- races and unknown outcomes ---


async def test_a_slow_miss_does_not_overwrite_a_newer_write(world):
    await world.restart(dax_refresh_delay=60)
    slow = await world.client()
    for operation, read in (("GetItem", slow.get), ("BatchGetItem", slow.get_batch)):
        for name, (write, expected) in ALL_WRITES.items():
            await world.bypass("a", OLD)
            world.cache.flush()
            finish = await world.held(operation, read("a"))
            await write(world.dax)
            await finish()
            assert await world.dax.get("a") == expected, (operation, name)


async def test_nothing_from_before_a_flush_is_cached_after_it(world):
    for operation, call in (("GetItem", world.dax.get("a")), ("PutItem", world.dax.put("a", OLD))):
        finish = await world.held(operation, call)
        world.cache.flush()
        await finish()
        assert world.cache.statistics().entries == 0


async def test_an_unknown_outcome_evicts(world):
    for name, (write, expected) in ALL_WRITES.items():
        await world.dax.put("a", OLD)
        world.cluster.faults.lost_reply(next=1)
        with pytest.raises(CallError, match="ServiceUnavailable"):
            await write(world.dax)
        assert await world.dax.get("a") == expected, name


@pytest.mark.parametrize("prefix", ["", "arn:aws:dynamodb:us-east-1:000000000000:table/"])
async def test_unprocessed_members_of_a_batch_are_not_cached(world, prefix):
    world.dax.table = prefix + world.table
    for key in "abcd":
        await world.bypass(key, OLD)
    world.cluster.faults.unprocessed(items=1, next=2)
    assert await world.dax.write_batch({"a": NEW, "b": NEW}) == ["b"]
    assert await world.dax.get_batch("cd") == {"c": OLD}
    assert [await world.dax.get(key) for key in "abcd"] == [NEW, OLD, OLD, OLD]


async def test_ids_of_lists_mean_the_same_after_a_restart(world):
    await world.dax.put("a", {"price": 1})
    await world.restart()
    await (await world.client()).put("b", {"age": 1})
    await world.dax.put("a", {"price": 7})
    read = {"TableName": world.table, "Key": {"id": {"S": "a"}}, "ConsistentRead": True}
    assert (await world.router.call("GetItem", read))["Item"] == {"id": {"S": "a"}, "price": {"N": "7"}}
    with pytest.raises(CallError, match="not of this cluster"):
        await world.dax.call("PutItem", world.table.encode(), b"a", b"\x17\x07", None)


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_table_with_new_keys_refuses_clients_that_know_the_old_ones(world, restarts):
    await world.dax.call("DefineKeySchema", world.table.encode())
    await world.dax.put("a", OLD)
    await world.router.call("DeleteTable", {"TableName": world.table})
    await world.router.call("CreateTable", table_request(world.table, "other"))
    world.now += 1
    if restarts:
        await world.restart()
    with pytest.raises(CallError, match="other keys"):
        await world.dax.put("a", NEW)
    assert await world.dax.call("DefineKeySchema", world.table.encode()) == {"other": "S"}
    assert await world.dax.get("a") is None


async def test_hits_need_a_valid_signature(world):
    await world.dax.put("a", OLD)
    await world.dax.query("a")
    world.dax.sign(world.signature("wrong"))
    for client in (await world.client(None), await world.client("wrong"), world.dax):
        for read in (client.get, client.get_batch, client.query):
            with pytest.raises(CallError, match=r"MissingAuthenticationToken|InvalidSignature"):
                await read("a")
    counts = world.cache.statistics()
    assert counts.item_hits == counts.query_hits == 0


# --- queues ---


@pytest.mark.parametrize(("key", "item"), [("a", NEW), ("b", {"text": "x" * 100_000})], ids=["same item", "large"])
async def test_a_write_that_gets_no_turn_is_refused_and_never_runs(world, monkeypatch, key, item):
    monkeypatch.setattr(cache, "LARGE_CALLS_MAX", 1)
    monkeypatch.setattr(locks, "TURN_S", 0.01)
    await world.restart()
    first = {"text": "y" * 100_000}
    finish = await world.held("PutItem", (await world.client()).put("a", first))
    with pytest.raises(CallError, match="changed nothing"):
        await world.dax.put(key, item)
    await world.dax.put("c", NEW)
    await finish()
    assert await world.dax.scan(STRONG) == await world.dax.get_batch("abc") == {"a": first, "c": NEW}


@pytest.mark.parametrize("cause", ["error", "turn", "count"])
async def test_items_that_cannot_be_refreshed_are_evicted(world, monkeypatch, cause):
    async def is_evicted():
        return world.cache.statistics().entries == 0

    monkeypatch.setattr(locks, "TURN_S", 0.01)
    monkeypatch.setattr(writes, "REFRESHES_MAX", int(cause != "count"))
    await world.restart(dax_refresh_delay=60)
    await world.dax.put("a", OLD)
    await world.dax.transact_put("a", NEW)
    if cause == "error":
        world.cluster.faults.throttle(operation="TransactGetItems")
    finish = cause == "turn" and await world.held("PutItem", world.dax.put("a", HIDDEN))
    world.cache.advance(60)
    await eventually_async(is_evicted)
    if finish:
        await finish()


@pytest.mark.slow
async def test_hits_wait_neither_for_slow_misses_nor_for_the_counts_of_a_table(world, monkeypatch):
    async def is_slowed():
        return fault.hits

    monkeypatch.setattr(backend, "CALLS_MAX", 1)
    await world.restart()
    await world.dax.put("a", OLD)
    world.cluster.faults.internal_error(operation="DescribeTable")
    fault = world.cluster.faults.slow(20, operation="GetItem")
    miss = asyncio.ensure_future((await world.client()).get("b"))
    await eventually_async(is_slowed)
    world.now += 10
    assert await world.dax.get("a") == OLD
    assert miss.cancel()


async def test_a_slow_description_serves_those_who_waited_for_it(world):
    finish = await world.held("DescribeTable", world.dax.get("a"))
    world.now += 2
    await finish()
    assert world.cache._parts.tables.at_hand(world.table, {})


# --- mutants ---


EARLY = "self._parts.store.put(target.row, await self._parts.entry(target.table, request['Item']), 0); response ="
INVALIDATE = "[self._parts.store.put(k, None, 0) for k in list(self._parts.store._entries) if k[1][:1] == b'q']"
MUTANTS = Mutants()
MUTANTS.add(
    "cache before the write succeeds",
    test_a_failed_write_caches_nothing,
    "dax.get.* == OLD",
    edited(writes.Writes, "single", "response =", EARLY),
)
MUTANTS.add(
    "invalidate queries",
    test_no_write_invalidates_a_query,
    "dax.query.*OLD",
    edited(writes.Writes, "single", "response =", f"{INVALIDATE}; response ="),
)
MUTANTS.add(
    "cache strong reads",
    test_strong_reads_neither_use_nor_fill_the_caches,
    "dax.scan.*NEW",
    edited(reads.Reads, "_read", 'request.get("ConsistentRead")', "False"),
)
MUTANTS.add(
    "skip negative entries",
    test_missing_items_and_empty_results_are_cached,
    r"== \[None",
    edited(reads.Reads, "single", "ticket, entry, ", "ticket, None if entry.reply == _NO_ITEM else entry, "),
)
MUTANTS.add(
    "keep an overlapped fill",
    test_a_slow_miss_does_not_overwrite_a_newer_write,
    "dax.get.* == expected",
    edited(store.CacheStore, "put", "self._fills.pop(key, None)", "pass"),
)
MUTANTS.add(
    "skip authorization on hits",
    test_hits_need_a_valid_signature,
    "query_hits == 0",
    edited(cache.DaxCache, "hit", " or not session.may(call.operation)", ""),
)


@MUTANTS.register(test_ids_of_lists_mean_the_same_after_a_restart, "GetItem.*price")
def number_lists_in_memory():
    known = []

    def number(names):
        known.extend([] if names in known else [names])
        return 2 + known.index(names)

    async def names(_, list_id):
        return known[list_id - 2]

    with (
        replaced(name_lists.NameLists, "__init__", lambda *_: known.clear()),
        replaced(name_lists.NameLists, "keep", nothing_async),
        replaced(name_lists.NameLists, "names", names),
        replaced(cache, "list_id", number),
        replaced(results, "list_id", number),
    ):
        yield


@pytest.mark.parametrize("mutant", list(MUTANTS), ids=lambda mutant: mutant.name)
async def test_the_mutant_shows_its_symptom(world, mutant):
    with mutant.applied(), observing() as seen:
        await world.restart()
        await mutant.plan(world)
    assert mutant.shows_in(seen), seen.findings
