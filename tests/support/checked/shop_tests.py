"""Tests of the programs in this folder, as their authors would write them. All pass without faults."""

import json

import pytest

import batches
import handlers
import pages
import reads
import writes
from shop import client, key, table

NAMES = ["a", "b", "c", "d"]


def each(functions):
    return pytest.mark.parametrize("program", functions, ids=lambda function: function.__name__)


def create_table(client, name="shop"):
    index = {"IndexName": "by-email", "KeySchema": [{"AttributeName": "email", "KeyType": "HASH"}]}
    client.create_table(
        TableName=name,
        KeySchema=[{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "sk", "KeyType": "RANGE"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "S"} for name in ("pk", "sk", "email")],
        GlobalSecondaryIndexes=[index | {"Projection": {"ProjectionType": "KEYS_ONLY"}}],
        BillingMode="PAY_PER_REQUEST",
    )


@pytest.fixture
def empty():
    create_table(client)
    yield
    client.delete_table(TableName="shop")


@pytest.fixture
def filled(empty):
    """This ignores UnprocessedItems, as `stored` ignores LastEvaluatedKey. Neither is the application."""
    puts = [{"PutRequest": {"Item": key(name) | {"n": 0}}} for name in NAMES]
    table.meta.client.batch_write_item(RequestItems={"shop": puts})


def stored(name, source=table):
    return [item[name] for item in source.scan()["Items"] if name in item]


@each(batches.WRITERS)
def test_writing(program, empty):
    program(NAMES)
    assert stored("sk") == NAMES


@each([batches.Outbox.flush, batches.Outbox.flush_and_log])
def test_an_outbox(program, empty):
    program(batches.Outbox(), NAMES)
    assert stored("sk") == NAMES


@each(batches.READERS)
def test_reading(program, filled):
    assert program(NAMES) == NAMES


@each(pages.LISTERS)
def test_listing(program, filled):
    assert program() == NAMES


@each([pages.find_any, pages.find_the_first])
def test_finding(program, filled):
    assert program()


def test_paging(filled):
    assert pages.page_and_token() == (NAMES, None)
    assert json.loads(pages.page_as_http()["body"])["items"] == NAMES
    assert pages.page_whole()["Count"] == 4


def test_a_token_after_a_long_page(filled):
    assert len(pages.page_of_many_values()[0]) == 4


def test_a_flag_for_a_page(filled):
    assert pages.page_and_whether_it_is_all()["items"] == NAMES


def test_a_status_for_a_page(filled):
    assert pages.page_or_a_status()["statusCode"] == 200


@each([writes.add_to_each_and_swallow, writes.add_to_each_and_retry])
def test_adding_in_a_loop(program, filled):
    program(NAMES)
    assert stored("n") == [1, 1, 1, 1]


@each(writes.COUNTERS)
def test_counting(program, filled):
    program()
    assert stored("n") == [1, 0, 0, 0]


@each(writes.CREATORS)
def test_creating(program, empty):
    assert program()


@each(reads.SAVERS)
def test_saving(program, filled):
    assert program(5) == 5


def test_reading_back_through_the_application(filled):
    reads.save(5)
    assert reads.load() == 5


def test_joining(empty):
    assert reads.join_and_count("ada@example.com") == 1


def test_shipping(filled):
    assert reads.ship_unless_held()


def test_shipping_what_is_held(filled):
    reads.save(1)
    assert not reads.ship_unless_held()


@each([reads.bump_blindly, reads.bump_with_a_condition])
def test_bumping(program, filled):
    program()
    program()
    assert stored("n") == [2, 0, 0, 0]


@each([reads.register_by_the_index, reads.register_with_a_marker])
def test_registering(program, empty):
    assert [program("ada@example.com"), program("ada@example.com")] == [True, False]


@each(handlers.HANDLERS)
def test_a_handler_that_the_test_calls(program, empty):
    program({"Records": [{"eventID": "1", "dynamodb": {}}]}, None)
    assert stored("seen") == [1]


def test_a_method_that_gets_two_events(empty):
    for name in ("INSERT", "MODIFY"):
        handlers.Tally().handle({"Records": [{"eventName": name, "dynamodb": {}}]}, None)
    assert stored("seen") == [2]


@each(handlers.HANDLERS)
def test_a_handler_behind_a_mapping(program, trizone_cluster, trizone_client, monkeypatch):
    monkeypatch.setattr(handlers, "endpoints", [trizone_cluster.endpoint])
    create_table(trizone_client)
    create_table(trizone_client, "source")
    trizone_cluster.triggers.add("source", program)
    trizone_client.put_item(TableName="source", Item={"pk": {"S": "p"}, "sk": {"S": "a"}})
    trizone_cluster.triggers.wait()
    assert stored("seen", handlers.table()) == [1]
