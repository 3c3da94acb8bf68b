"""The forms that AWS's clients for Java need, by their decoders in amazon-dax-client 1.0.230341.0 and 2.0.10."""

import pytest

from tests.support.fakes.dax import CALLS, GET, GREETING, KEY, Peer, call, decoded, new_cache
from trizone.cache.wire.calls import MAGIC
from trizone.cache.wire.cbor import Tagged, write
from trizone.cache.wire.results import ATTRIBUTES, Encoder, success, transaction_capacities
from trizone.cache.wire.values import list_id
from trizone.cluster.runtime.steps import at_once

FRAMED_GREETING = write(MAGIC, 1, None, {"UserAgent": "DaxJavaV2Client-2.0.10"}, 0)
OPEN_MAP, BREAK = 0xBF, 0xFF


async def received(data, cache=None, piece=1 << 16):
    peer = Peer(cache or new_cache())
    await peer.send(data, piece)
    return bytes(peer.received)


def unframed(data):
    replies = []
    while data:
        length = int.from_bytes(data[:4], "big")
        assert (data[4:8], 8 < length <= len(data)) == (b"\1\0\0\0", True)
        replies.append(data[8:length])
        data = data[length:]
    return replies


@pytest.mark.parametrize("piece", [1, 1 << 16])
async def test_each_reply_is_one_frame_if_the_greeting_asks_for_that(piece):
    refused, malformed = call("DefineAttributeListId", ["a", "a"]), write(1, 12345)
    calls = [*CALLS, GET, GET, refused, malformed]
    replies = unframed(await received(FRAMED_GREETING + b"".join(calls), piece=piece))
    assert len(replies) == len(calls) - 1  # a signature gets no reply
    assert b"".join(replies) == await received(GREETING + b"".join(calls))


async def test_a_cached_reply_serves_clients_with_and_without_frames():
    cache = new_cache()
    (miss,) = unframed(await received(FRAMED_GREETING + GET, cache))
    hit = await received(GREETING + GET, cache)
    assert decoded(miss) == decoded(hit)
    assert unframed(await received(FRAMED_GREETING + GET, cache)) == [hit]
    assert cache.statistics().item_hits == 2


async def test_the_refusal_of_a_greeting_is_framed_too():
    (reply,) = unframed(await received(write(MAGIC, 1) + b"\xff"))
    assert decoded(reply)[-1] == [None, "ValidationException", 400]


@pytest.mark.parametrize(
    "asked",
    [
        call("PutItem", b"table", KEY, write(list_id(["v"]), 1), None),
        call("UpdateItem", b"table", KEY, {7: 4}),
        call("DeleteItem", b"table", KEY, {7: 2}),
        call("Query", b"table", write([1, [0, [18, "p"], [17, 0]], ["a"]]), None),
        call("Scan", b"table", None),
        call("Scan", b"table", {2: 1}),
    ],
    ids=["put", "update", "delete", "query", "scan", "consistent-scan"],
)
async def test_the_result_of_a_write_or_page_has_an_indefinite_length_also_from_the_cache(asked):
    replies = unframed(await received(FRAMED_GREETING + asked * 2))
    assert [(reply[0], reply[1], reply[-1]) for reply in replies] == [(0x80, OPEN_MAP, BREAK)] * 2


@pytest.mark.parametrize("returns", ["UPDATED_OLD", "UPDATED_NEW"])
def test_updated_attributes_have_an_indefinite_length(returns):
    result = at_once(Encoder().written((("p", "S"),), {"Attributes": {"n": {"N": "7"}}}, returns))
    assert result[ATTRIBUTES] == write(list_id(["n"])) + bytes([OPEN_MAP, 0, 7, BREAK])


def test_only_the_outer_map_of_the_capacity_of_a_transaction_has_an_indefinite_length():
    consumed = {"TableName": "t", "GlobalSecondaryIndexes": {"i": {"CapacityUnits": 2.0}}}
    reply = success(transaction_capacities({"ConsumedCapacity": [consumed]}))
    assert reply.hex(" ") == "80 81 bf 04 61 74 06 a1 61 69 a1 01 fb 40 00 00 00 00 00 00 00 ff"


async def test_names_in_a_string_set_keep_their_order():
    names = ["🙂", "\uffee"]  # Java sorts by UTF-16, and Python would swap them
    assert decoded(await received(GREETING + call("DefineAttributeListId", Tagged(3321, names)))) == [
        [],
        list_id(names),
    ]


async def test_names_in_another_kind_of_set_are_refused():
    reply = await received(GREETING + call("DefineAttributeListId", Tagged(3322, ["a"])))
    assert decoded(reply)[-1] == [None, "ValidationException", 400]


@pytest.mark.parametrize("options", [{}, {11: b"index"}], ids=["table", "index"])
async def test_an_empty_start_key_means_none(options):
    cache = new_cache()
    await received(GREETING + call("Scan", b"table", options) + call("Scan", b"table", options | {9: b""}), cache)
    assert (cache.statistics().query_hits, cache.errors) == (1, {})


async def test_a_complete_batch_lists_each_table_without_unprocessed_keys():
    batch = call("BatchGetItem", {"table": [False, None, [KEY]]}, None)
    miss, hit = unframed(await received(FRAMED_GREETING + batch * 2))
    assert decoded(miss)[1][1] == decoded(hit)[1][1] == {"table": []}
