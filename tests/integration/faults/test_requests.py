"""What boto3 sees of each fault of requests, with its retries and without them."""

import time
from decimal import Decimal

import pytest
from botocore.config import Config
from botocore.exceptions import ClientError, ConnectionClosedError, ReadTimeoutError

from tests.integration.faults.programs import (
    INDEXES,
    KEY_SCHEMA,
    NO_RETRIES,
    STREAM,
    create_table,
    get,
    ids,
    increment,
    key,
    put,
    puts,
)
from tests.support.waiting import eventually


def error_of(call, *arguments, **options):
    with pytest.raises(ClientError) as raised:
        call(*arguments, **options)
    return raised.value.response


@pytest.mark.parametrize("kind", ["throttle", "internal-error", "lost-reply", "write-conflict"])
def test_the_sdk_retries_exactly_the_next_requests(faults, client, table, kind):
    fault = faults.add(kind, table=table, next=2)
    assert [put(client, table), put(client, table)] == [2, 0]
    assert (fault.hits, fault.active, faults.list()) == (2, False, [])


@pytest.mark.parametrize(
    ("kind", "status", "code"),
    [
        ("throttle", 400, "ThrottlingException"),
        ("internal-error", 500, "InternalServerError"),
        ("conflict", 400, "TransactionConflictException"),
        ("write-conflict", 409, "ReplicatedWriteConflictException"),
    ],
)
def test_without_retries_the_write_fails_and_has_no_effect(faults, no_retries, table, kind, status, code):
    faults.add(kind, next=1)
    error = error_of(put, no_retries, table)
    assert (error["ResponseMetadata"]["HTTPStatusCode"], error["Error"]["Code"]) == (status, code)
    assert {"x-amzn-requestid", "x-amz-crc32"} <= error["ResponseMetadata"]["HTTPHeaders"].keys()
    assert get(no_retries, table) is None


def test_a_throttle_has_its_reason(faults, no_retries):
    capacity = {"ProvisionedThroughput": {"ReadCapacityUnits": 5, "WriteCapacityUnits": 5}}
    table = create_table(
        no_retries, BillingMode="PROVISIONED", GlobalSecondaryIndexes=[INDEXES[0] | capacity], **capacity
    )
    arn = f"arn:aws:dynamodb:us-east-1:000000000000:table/{table}"
    with faults.throttle(reason="TableReadKeyRangeThroughputExceeded"):
        put(no_retries, table)
        reasons = error_of(get, no_retries, table)["ThrottlingReasons"]
    assert reasons == [{"reason": "TableReadKeyRangeThroughputExceeded", "resource": arn}]
    with faults.throttle(table=table, index="by-id"):
        assert get(no_retries, table)
        reasons = error_of(put, no_retries, table)["ThrottlingReasons"]
    assert reasons == [{"reason": "IndexWriteProvisionedThroughputExceeded", "resource": f"{arn}/index/by-id"}]


def test_only_valid_requests_in_scope_count(faults, no_retries, table):
    fault = faults.throttle(table=table, operation="PutItem", key={"id": "hot"}, next=1)
    put(no_retries, create_table(no_retries), "hot")
    put(no_retries, table, "cold")
    get(no_retries, table, "hot")
    invalid = error_of(no_retries.put_item, TableName=table, Item=key("hot") | {"n": {"N": "x"}})
    assert (invalid["Error"]["Code"], fault.hits) == ("ValidationException", 0)
    assert error_of(put, no_retries, table, "hot")["Error"]["Code"] == "ThrottlingException"


def test_table_operations_fail_only_when_named(faults, no_retries, table):
    faults.internal_error()
    no_retries.describe_table(TableName=table)
    assert error_of(get, no_retries, "missing")["Error"]["Code"] == "ResourceNotFoundException"
    faults.throttle(table=table, operation="DescribeTable")
    assert error_of(no_retries.describe_table, TableName=table)["Error"]["Code"] == "ThrottlingException"


@pytest.mark.parametrize(
    ("type_", "given", "sent", "other"), [("N", Decimal("1e2"), "100.0", "1"), ("B", b"\xff", b"\xff", b"a")]
)
def test_keys_match_by_value_in_queries_and_statements(faults, no_retries, type_, given, sent, other):
    table = create_table(no_retries, type_)
    faults.internal_error(table=table, key={"id": given})
    for read in (
        lambda v: no_retries.query(
            TableName=table, KeyConditionExpression="id = :v", ExpressionAttributeValues={":v": v}
        ),
        lambda v: no_retries.execute_statement(Statement=f'SELECT * FROM "{table}" WHERE id = ?', Parameters=[v]),
    ):
        assert read({type_: other})["Items"] == []
        assert error_of(read, {type_: sent})["Error"]["Code"] == "InternalServerError"


def test_a_loop_finishes_a_partly_processed_batch(faults, client, table):
    faults.unprocessed()
    pending, sizes = {table: puts("abcdefgh")}, []
    while pending:
        sizes.append(len(pending[table]))
        pending = client.batch_write_item(RequestItems=pending)["UnprocessedItems"]
    assert (sizes, ids(client, table)) == ([8, 4, 2, 1], "abcdefgh")


def test_without_the_loop_unprocessed_members_are_missing(faults, no_retries, table):
    faults.unprocessed(items=2)
    written = no_retries.batch_write_item(RequestItems={table: puts("abcde")}, ReturnConsumedCapacity="TOTAL")
    assert (written["UnprocessedItems"], ids(no_retries, table)) == ({table: puts("de")}, "abc")
    assert written["ConsumedCapacity"][0]["CapacityUnits"] == 3
    read = no_retries.batch_get_item(RequestItems={table: {"Keys": list(map(key, "abc")), "ConsistentRead": True}})
    assert read["Responses"] == {table: [key("a")]}
    assert read["UnprocessedKeys"] == {table: {"Keys": [key("b"), key("c")], "ConsistentRead": True}}


def test_a_throttled_key_fails_only_its_member_of_a_batch(faults, no_retries, table):
    faults.throttle(table=table, key=key("b"))
    left = no_retries.batch_write_item(RequestItems={table: puts("ab")})["UnprocessedItems"]
    assert left == {table: puts("b")}
    assert error_of(no_retries.batch_write_item, RequestItems=left)["Error"]["Code"] == "ThrottlingException"
    for names, codes in (("cbd", [None, "ThrottlingError", None]), ("b", ["ThrottlingError"])):
        statements = [{"Statement": f"INSERT INTO \"{table}\" VALUE {{'id': '{name}'}}"} for name in names]
        responses = no_retries.batch_execute_statement(Statements=statements)["Responses"]
        assert [each.get("Error", {}).get("Code") for each in responses] == codes
    assert ids(no_retries, table) == "acd"


def test_a_write_conflict_meets_the_matching_writes_outside_transactions(faults, no_retries, table):
    faults.write_conflict(table=table, key={"id": "b"})
    assert no_retries.batch_write_item(RequestItems={table: puts("ab")})["UnprocessedItems"] == {table: puts("b")}
    insert = {"Statement": f"INSERT INTO \"{table}\" VALUE {{'id': 'b'}}"}
    for call, request in (
        (no_retries.batch_write_item, {"RequestItems": {table: puts("b")}}),
        (no_retries.update_item, {"TableName": table, "Key": key("b")}),
        (no_retries.delete_item, {"TableName": table, "Key": key("b")}),
        (no_retries.execute_statement, insert),
    ):
        assert error_of(call, **request)["Error"]["Code"] == "ReplicatedWriteConflictException"
    (response,) = no_retries.batch_execute_statement(Statements=[insert])["Responses"]
    assert ("another Region" in response["Error"]["Message"], get(no_retries, table, "b")) == (True, None)
    no_retries.transact_write_items(TransactItems=[{"Put": {"TableName": table, "Item": key("b")}}])
    assert ids(no_retries, table) == "ab"


@pytest.mark.parametrize(("kind", "code"), [("conflict", "TransactionConflict"), ("throttle", "ThrottlingError")])
def test_a_cancelled_transaction_needs_the_programs_own_retry(faults, client, table, kind, code):
    faults.add(kind, table=table, key={"id": "b"}, next=1)
    request = {
        "TransactItems": [{"Put": {"TableName": table, "Item": key(name)}} for name in "ab"],
        "ClientRequestToken": kind,
    }
    reasons = error_of(client.transact_write_items, **request)["CancellationReasons"]
    assert ([each["Code"] for each in reasons], ids(client, table)) == (["None", code], "")
    client.transact_write_items(**request)
    assert ids(client, table) == "ab"


def test_after_a_lost_reply_a_retry_counts_twice_unless_it_has_a_token(faults, client, table):
    faults.lost_reply(next=1)
    client.update_item(**increment(table))
    assert get(client, table)["n"] == {"N": "2"}
    fault = faults.lost_reply(next=1)
    client.transact_write_items(TransactItems=[{"Update": increment(table)}])
    assert (get(client, table)["n"], fault.hits) == ({"N": "3"}, 1)


def test_without_retries_a_lost_reply_fails_a_write_that_succeeded(faults, no_retries, table):
    faults.lost_reply(next=1)
    error_of(no_retries.update_item, **increment(table), ConditionExpression="attribute_exists(id)")
    with pytest.raises(ConnectionClosedError):
        put(no_retries, table)
    assert get(no_retries, table) == key("a")


def test_a_slow_reply_is_late_or_times_out(faults, trizone_cluster, client, table):
    faults.slow(0.2, next=1)
    began = time.monotonic()
    assert put(client, table) == 0
    assert time.monotonic() - began >= 0.19
    short_timeout = Config(read_timeout=0.3, retries={"total_max_attempts": 10})  # a busy machine may miss it too
    faults.slow(2, next=2)
    with pytest.raises(ReadTimeoutError):
        put(trizone_cluster.client(config=short_timeout.merge(NO_RETRIES)), table, "b")
    assert put(trizone_cluster.client(config=short_timeout), table, "c") >= 1
    assert ids(client, table) == "abc"


def test_a_fault_ends_after_its_time(faults, no_retries, table):
    fault = faults.internal_error(seconds=0.05)
    eventually(lambda: not fault.active)
    assert put(no_retries, table) == 0


def test_an_expired_iterator_stays_expired_and_a_new_one_works(faults, trizone_cluster, client):
    table, streams = create_table(client, StreamSpecification=STREAM), trizone_cluster.client("dynamodbstreams")
    arn = client.describe_table(TableName=table)["Table"]["LatestStreamArn"]
    shard = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"][0]["ShardId"]

    def iterator():
        return streams.get_shard_iterator(StreamArn=arn, ShardId=shard, ShardIteratorType="LATEST")["ShardIterator"]

    old = iterator()
    faults.expired_iterator(table=table, next=1)
    for reader in (streams, trizone_cluster.client("dynamodbstreams", config=NO_RETRIES)):
        assert error_of(reader.get_records, ShardIterator=old)["Error"]["Code"] == "ExpiredIteratorException"
    assert streams.get_records(ShardIterator=iterator())["Records"] == []


@pytest.mark.extended
@pytest.mark.parametrize("kind", ["stale-reads", "stale-index"])
def test_a_single_read_misses_writes_within_the_lag(faults, no_retries, kind):
    table = create_table(no_retries, GlobalSecondaryIndexes=INDEXES)
    how = {"IndexName": "by-id"} if kind == "stale-index" else {"ConsistentRead": False}
    put(no_retries, table, "a")
    with faults.add(kind, lag=600, table=table):
        put(no_retries, table, "b")
        no_retries.delete_item(TableName=table, Key=key("a"))
        faults.stale_index(600, table=table).clear()  # returns when all replicas have applied the writes
        assert ({ids(no_retries, table, **how) for _ in range(6)}, ids(no_retries, table)) == ({"a"}, "b")
        assert ("Item" in no_retries.get_item(TableName=table, Key=key("a"))) == (kind == "stale-reads")
    assert ids(no_retries, table, **how) == "b"


@pytest.mark.parametrize("kind", ["stale-reads", "stale-index"])
def test_a_loop_sees_the_write_after_the_lag(faults, client, kind):
    table = create_table(client, GlobalSecondaryIndexes=INDEXES)
    how = {"IndexName": "by-id"} if kind == "stale-index" else {"ConsistentRead": False}
    faults.add(kind, lag=0.4)
    began = time.monotonic()
    put(client, table)
    eventually(lambda: ids(client, table, **how))
    assert time.monotonic() - began >= 0.4


@pytest.mark.parametrize("sort_key", [[], [{"AttributeName": "sort", "KeyType": "RANGE"}]])
def test_the_shard_of_one_key_splits_in_two(faults, trizone_cluster, client, sort_key):
    table = create_table(client, schema=KEY_SCHEMA + sort_key, StreamSpecification=STREAM)
    streams = trizone_cluster.client("dynamodbstreams")
    arn = client.describe_table(TableName=table)["Table"]["LatestStreamArn"]
    put(client, table, sort="x")
    faults.split_shards(table, key={"id": "a"})
    shards = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    parent, same = (shard["ParentShardId"] for shard in shards if "ParentShardId" in shard)
    start = streams.get_shard_iterator(StreamArn=arn, ShardId=parent, ShardIteratorType="TRIM_HORIZON")
    page = streams.get_records(ShardIterator=start["ShardIterator"])
    assert (same, len(page["Records"]), page.get("NextShardIterator")) == (parent, 1, None)
