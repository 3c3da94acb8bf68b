"""SearchVectors at the level of plans: wrong requests, what partitions are asked, and the merge of their replies."""

import struct
from typing import Any

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.support.fakes.router import partition, table, topology
from tests.support.fakes.router_plans import CUTS, ENDS, Node, PlanCatalog, PlanExecutor, context, failed, no_node
from tests.support.operations import OPERATIONS
from tests.support.tiers import examples
from trizone.cluster.requests.call import PartitionSplitError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.keys import partition_hash
from trizone.dynamo.table import Index, KeySchema, VectorSpace
from trizone.router.core.plan import Call, StalePlanError, carry_out

PLAIN = VectorSpace("v", 2, "EUCLIDEAN")
NO_KEYS = KeySchema(())
DOCUMENTS = table(
    "documents",
    id_=1,
    attribute_types={"pk": "S", "sk": "S", "shop": "S", "year": "N", "tag": "S"},
    global_indexes=(Index("global", KeySchema(("shop",)), "ALL", table=9),),
    vector_indexes=(
        Index("plain", NO_KEYS, "ALL", table=2, vector=PLAIN),
        Index("dot", NO_KEYS, "ALL", table=3, vector=VectorSpace("w", 200, "DOT_PRODUCT")),
        Index(
            "shops", KeySchema(("shop",)), "ALL", table=4, vector=VectorSpace("v", 2, "COSINE", ("tag", "shop", "year"))
        ),
        Index("new", NO_KEYS, "ALL", table=5, vector=PLAIN, status="CREATING"),
        Index("filling", NO_KEYS, "ALL", table=6, vector=PLAIN, status="CREATING", backfilling=True),
        Index("leaving", NO_KEYS, "ALL", table=7, vector=PLAIN, status="DELETING"),
    ),
)
ROWS = [table("", id_=each.table, keys=each.keys, index_of=1, vector=each.vector) for each in DOCUMENTS.vector_indexes]
THREE = list(zip(CUTS, ENDS, strict=True))
SEARCH = {"TableName": "documents", "IndexName": "plain", "SearchVector": [{"N": "1"}, {"N": "0.5"}], "TopK": 3}
DOT = {"IndexName": "dot", "SearchVector": [{"N": "1"}] * 200}


def cut_into(ranges, first_id=0):
    partitions = [
        partition(100 * rows.id + first_id + at, low, high, table_id=rows.id)
        for rows in ROWS
        for at, (low, high) in enumerate(ranges)
    ]
    return topology({1: "n1:1", 2: "n2:1", 3: "n3:1"}, (DOCUMENTS, *ROWS), partitions)


async def run(name: str, body: dict[str, Any], executor: PlanExecutor, ranges=THREE) -> Any:
    catalog = PlanCatalog()
    executor.topology = cut_into(ranges)
    catalog.show(executor.topology)
    OPERATIONS[name].shape.validate(body)
    return orjson.loads(await carry_out(OPERATIONS[name].spec.plan(body, context(executor, catalog)), executor))


async def search(node: Node, **members: Any) -> tuple[Any, list[Any]]:
    executor = PlanExecutor(node)
    return await run("SearchVectors", SEARCH | members, executor), [call.operation for call in executor.calls]


def holding(distances: dict[int, float], size: int = 0) -> Node:
    """Rows by the first byte of their keys, with about `size` bytes each."""

    def node(call: Call) -> storage_pb2.Reply:
        query: Any = call.operation
        rows = sorted((distance, bytes([number]) * 16) for number, distance in distances.items())
        rows = [row for row in rows if query.start <= row[1] < query.end]
        if query.search.HasField("after"):
            rows = [row for row in rows if row > (query.search.after.distance, query.search.after.key)]
        rows = rows[: query.limit]
        taken = rows[: max(1, query.max_bytes // max(1, size))]
        reply = storage_pb2.QueryReply(last_key=taken[-1][1] if len(taken) < len(rows) else b"")
        for distance, key in taken:
            item = orjson.dumps({"pk": {"N": str(key[0])}, "text": {"S": "x" * size}})
            reply.hits.add(distance=distance, key=key, item=item, size=size)
        return storage_pb2.Reply(query=reply)

    return node


def numbers(response: Any) -> list[int]:
    return [int(each["Item"]["pk"]["N"]) for each in response["SearchResults"]]


# --- wrong requests ---

VALUES = {":s": {"S": "a"}, ":n": {"N": "1"}, ":e": {"S": ""}, ":l": {"S": "x" * 2049}}
INVALID = "Invalid SearchConditionExpression: "
NO_FLOAT = "Search vector contains invalid values."


def where(condition: str) -> dict[str, Any]:
    values = {name: value for name, value in VALUES.items() if name in condition}
    members = {"IndexName": "shops", "SearchConditionExpression": condition}
    return members | ({"ExpressionAttributeValues": values} if values else {})


@pytest.mark.parametrize(
    ("members", "start"),
    [
        ({"TopK": 101}, "Provided TopK value '101' is out of valid range. The value must be between 1 and 100 incl"),
        ({"TopK": 0}, "1 validation error detected: Value '0' at 'topK' failed"),
        ({"SearchVector": []}, "1 validation error detected: Value '[]' at 'searchVector' failed"),
        ({"SearchVector": [None, None]}, "2 validation errors detected"),
        ({"ReturnConsumedCapacity": "SOME"}, "Value 'SOME' at 'returnConsumedCapacity' failed"),
        ({"TableName": "ab"}, "1 validation error detected: Value 'ab' at 'tableName' failed"),
        ({"SearchVector": [{"N": "1"}]}, "Input search vector dimension 1 does not match vector index dimension 2"),
        *[({"SearchVector": [{"N": "1"}, each]}, NO_FLOAT) for each in ({"S": "1"}, {}, {"N": "1", "S": "1"})],
        *[
            ({"SearchVector": [{"N": "1"}, {"N": text}]}, NO_FLOAT)
            for text in ("", "nan", "inf", " 1", "1_0", "\u0661", "1e", "--1", "3.5e38", "-1e999")
        ],
        *[
            ({"IndexName": name}, f"The table does not have the specified index: {name}")
            for name in ("PLAIN", "global", "new", "leaving")
        ],
        ({"IndexName": "filling"}, "Cannot search backfilling vector index: filling"),
        ({"IndexName": "shops"}, "SearchConditionExpression must be provided when SearchSchema has a HASH key"),
        (where("tag = :s"), "SearchConditionExpression missed the HASH key of SearchSchema: shop"),
        (where("shop = :s AND sk = :s"), "SearchConditionExpression must not contain any attributes that is not in"),
        (where("shop = :s") | {"IndexName": "plain"}, "SearchConditionExpression must not contain any attributes"),
        *[
            (where(text), f"{INVALID}Invalid comparator used in SearchConditionExpression")
            for text in ("shop <> :s", "shop = :s AND tag >= :s", "shop IN (:s)", "shop BETWEEN :s AND :s")
        ],
        *[
            (where(text), f"{INVALID}Invalid operator used")
            for text in ("shop = :s OR tag = :s", "NOT shop = :s", "begins_with(shop, :s)", "attribute_exists(shop)")
        ],
        *[(where(text), f"{INVALID}Each condition must") for text in ("shop = tag", "size(shop) = :n", ":s = :e")],
        (where("shop = :s AND shop = :s"), f"{INVALID}SearchConditionExpressions must only contain one condition"),
        (where("shop.a = :s"), f"{INVALID}SearchConditionExpressions cannot have conditions on nested attributes"),
        (where("shop = :n"), "One or more parameter values were invalid: Condition parameter type does not match"),
        (where("shop = :s AND tag = :n"), "One or more parameter values were invalid: Condition parameter type"),
        (where("shop = :e"), "One or more parameter values are not valid. A value specified for a secondary index"),
        (where("shop = :l"), "One or more parameter values were invalid: Size of hashkey"),
        (where(""), f"{INVALID}The expression can not be empty"),
        (where("shop ="), f"{INVALID}Syntax error"),
        (where("name = :s"), f"{INVALID}Attribute name is a reserved keyword"),
        (where("shop = :x"), f"{INVALID}An expression attribute value used in expression is not defined"),
        (where("#x = :s"), f"{INVALID}An expression attribute name used in the document path is not defined"),
        (where("shop = :s") | {"ExpressionAttributeValues": VALUES}, "Value provided in ExpressionAttributeValues"),
        (where("shop = :s") | {"ExpressionAttributeNames": {"#x": "x"}}, "Value provided in ExpressionAttributeNames"),
        ({"ExpressionAttributeValues": VALUES}, "ExpressionAttributeValues can only be specified when using"),
        ({"ProjectionExpression": "a, a"}, "Invalid ProjectionExpression: Two document paths overlap"),
    ],
)
async def test_a_wrong_search_asks_no_node(members, start):
    with pytest.raises(ApiError) as raised:
        await search(no_node, **members)
    assert (raised.value.type, raised.value.message[: len(start)]) == ("ValidationException", start)


async def test_a_number_of_the_wrong_json_type_cannot_be_parsed():
    with pytest.raises(ApiError) as raised:
        await search(no_node, SearchVector=[{"N": 1}, {"N": "1"}])
    assert raised.value.type == "SerializationException"


@pytest.mark.parametrize(
    ("name", "body", "message"),
    [
        ("Scan", {}, "Scan operation not supported on this index type."),
        (
            "Query",
            {"KeyConditionExpression": "shop = :s", "ExpressionAttributeValues": {":s": {"S": "a"}}},
            "Query operation not supported on this index type.",
        ),
        (
            "ExecuteStatement",
            {"Statement": "SELECT * FROM documents.shops"},
            "Scan operation not supported on this index type",
        ),
    ],
)
async def test_other_reads_refuse_a_vector_index(name, body, message):
    with pytest.raises(ApiError) as raised:
        await run(name, {"TableName": "documents", "IndexName": "shops", **body}, PlanExecutor(no_node))
    assert raised.value.message == message


# --- calls ---


async def test_every_partition_is_asked_once_and_they_share_a_megabyte():
    vector = [{"N": "+1.E0"}, {"N": ".5", "S": None}]
    response, queries = await search(holding({1: 4, 80: 1, 81: 9, 200: 2, 201: 3, 202: 3.5}), SearchVector=vector)
    assert response.keys() == {"SearchResults"}
    assert numbers(response) == [80, 200, 201]
    assert [query.start for query in queries] == list(CUTS)
    assert {(query.limit, query.max_bytes, query.search.vector, query.admitted) for query in queries} == {
        (3, 2**20 // 3, struct.pack("<2f", 1, 0.5), False)
    }


async def test_the_hash_value_selects_the_range_and_other_conditions_become_filters():
    _, (query,) = await search(
        holding({}),
        IndexName="shops",
        SearchConditionExpression="(:n = #y AND shop = :s) and tag = :e",
        ExpressionAttributeNames={"#y": "year"},
        ExpressionAttributeValues={":n": {"N": "20.0"}, ":s": {"S": "a"}, ":e": {"S": ""}},
    )
    assert query.start == partition_hash("S", "a")
    assert int.from_bytes(query.end) == int.from_bytes(query.start) + 1
    assert dict(query.search.filters) == {0: partition_hash("S", ""), 2: partition_hash("N", "20")}


async def test_a_partition_that_was_cut_short_is_asked_again_only_if_it_may_have_a_result():
    response, queries = await search(holding({1: 1, 2: 2, 3: 3, 80: 4, 81: 5, 200: 6, 201: 7}, 300_000))
    assert numbers(response) == [1, 2, 3]
    assert [(query.start, query.limit, query.admitted) for query in queries[3:]] == [(CUTS[0], 2, True)]


@examples(60)
@given(
    st.dictionaries(st.integers(0, 255), st.integers(0, 5), max_size=25),
    st.integers(1, 20),
    st.sampled_from([0, 120_000, 400_000]),
)
async def test_the_results_are_the_best_of_all_partitions(distances, top_k, size):
    response, _ = await search(holding(distances, size), TopK=top_k)
    assert numbers(response) == sorted(distances, key=lambda number: (distances[number], number))[:top_k]


async def test_a_row_that_moves_between_replies_appears_once_and_takes_no_other_rows_place():
    distances = {1: 1, 2: 2, 3: 3, 4: 4}
    node = holding(distances, 300_000)

    def moving(call):
        reply = node(call)
        distances[1] = 2.5
        return reply

    assert numbers((await search(moving))[0]) == [1, 2, 3]


@pytest.mark.parametrize("calls_before", [0, 1])
async def test_the_children_of_a_splitting_partition_take_its_place(calls_before):
    node = holding({1: 1, 80: 2, 2: 3, 200: 4, 81: 5, 3: 6}, 400_000)

    def splitting(call):
        if len(executor.calls) == calls_before + 1:
            executor.topology = cut_into(THREE, first_id=10)
            return PartitionSplitError()
        return node(call)

    executor = PlanExecutor(splitting)
    response = await run("SearchVectors", SEARCH | {"TopK": 5}, executor, [(CUTS[0], ENDS[-1])])
    assert numbers(response) == [1, 80, 2, 200, 81]


async def test_an_index_without_partitions_is_not_taken_for_empty():
    def deleting(call):
        executor.topology = topology({1: "n1:1"}, (DOCUMENTS,), ())
        return holding({1: 1, 2: 2}, 400_000)(call)

    executor = PlanExecutor(deleting)
    with pytest.raises(StalePlanError):
        await run("SearchVectors", dict(SEARCH), executor)


async def test_a_partitions_failure_is_the_answer():
    with pytest.raises(ApiError, match="too fast"):
        await search(failed("ThrottlingException", "too fast"))


# --- responses ---


async def test_scores_are_finite_32_bit_floats():
    response, _ = await search(holding({1: -1e70, 2: -0.1, 3: 0.0, 4: 1e-60, 5: float("inf")}), TopK=9, **DOT)
    scores = [repr(each["Score"]) for each in response["SearchResults"]]
    assert scores == ["3.4028234663852886e+38", "0.10000000149011612", "0.0", "0.0", "-3.4028234663852886e+38"]


@pytest.mark.parametrize(("members", "expected"), [({}, 1024), (DOT, 3 * 800 + 2 * 50)])
async def test_the_capacity_counts_vectors_and_results(members, expected):
    response, _ = await search(holding({1: 1, 2: 2}, 50), ReturnConsumedCapacity="INDEXES", **members)
    assert response["ConsumedCapacity"] == {"VectorSearchRequestBytes": expected}


async def test_results_above_16_megabytes_are_refused():
    node = holding({number: number for number in range(100)}, 400_000)
    assert len(numbers((await search(node, TopK=41))[0])) == 41
    with pytest.raises(ApiError, match="maximum response size of 16 MB"):
        await search(node, TopK=42)
