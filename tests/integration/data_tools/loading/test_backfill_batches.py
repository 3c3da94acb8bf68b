"""The statements in which `trizone table backfill` sends its writes do what their UpdateItem would."""

from collections import Counter
from random import Random

import pytest

from tests.support.endpoint import new_table
from tests.support.samples.backfills import in_cents, key, numbers_in, priced_table, put, surroundings
from trizone import Cluster
from trizone.__main__ import main
from trizone.data_tools.backfill.batches import BATCH_CHANGES_MAX, GUARDED_MAX, error_in, statement_of
from trizone.data_tools.backfill.changes import ChangePlanner, ProposedItem
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import KeySchema, Table
from trizone.toolkit.client.dynamo_client import DynamoClient
from trizone.toolkit.client.endpoint_client import EndpointClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended

SCHEMA = Table(0, "", 0, {"id": "N"}, KeySchema(("id",)), 0.0)
NAMES = ["a", "select", "a.b", "l[0]", "it's", "?", "-- x", "/*", "ü 1", "`", "\\"]
VALUES = [
    *({"S": ""}, {"S": "' OR 1 = 1"}, {"N": "1.5"}, {"B": "AP8="}, {"BOOL": False}, {"NULL": True}),
    *({"NS": ["1", "2"]}, {"L": [{"N": "1"}]}, {"M": {"a": {"M": {}}}}),
]


@pytest.fixture(autouse=True)
def own_surroundings(monkeypatch, tmp_path):
    yield from surroundings(monkeypatch, tmp_path)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
def plain(cluster):
    """A client that takes and gives DynamoDB JSON as it is."""
    client = DynamoClient(
        parse_endpoint(cluster.endpoint), {"AWS_ACCESS_KEY_ID": "any", "AWS_SECRET_ACCESS_KEY": "any"}
    )
    yield client
    client.close()


def change_of(old, new, reads=()):
    return ChangePlanner(SCHEMA, lambda _: ProposedItem(new, reads), allow_removal=True).plan(old)


def altered(item, dice, count):
    values = item | {name: dice.choice([*VALUES, None, None]) for name in dice.sample(NAMES, count)}
    return {name: value for name, value in values.items() if value}


def test_a_statement_has_the_effect_and_the_error_of_the_update(plain):
    def by_update(change):
        try:
            plain.call("UpdateItem", change.request, TableName="updated")
        except ApiError as error:
            return error.type
        return None

    for name in ("updated", "stated"):
        plain.create_and_wait(new_table(name, "id:N"))
    dice, changes, stored = Random(158), [], []
    while len(changes) < 3 * BATCH_CHANGES_MAX:
        old = altered(key(len(changes)), dice, 7)
        if change := change_of(old, altered(old, dice, 3), dice.sample(NAMES, 2)):
            changes.append(change)
            if dice.random() < 0.9:  # otherwise the application has deleted it
                stored.append(altered(old, dice, dice.randrange(3)))
    for item in stored:
        plain.write_all({name: [{"PutRequest": {"Item": item}}] for name in ("updated", "stated")})
    errors = []
    for start in range(0, len(changes), BATCH_CHANGES_MAX):
        statements = [statement_of("stated", each) for each in changes[start : start + BATCH_CHANGES_MAX]]
        errors += map(error_in, plain.call("BatchExecuteStatement", Statements=statements)["Responses"])
    expected = list(map(by_update, changes))
    assert [error and error.type for error in errors] == expected
    assert set(expected) == {None, "ConditionalCheckFailedException"}
    updated, stated = (plain.call("Scan", TableName=name, ConsistentRead=True) for name in ("updated", "stated"))
    assert sorted(map(repr, stated["Items"])) == sorted(map(repr, updated["Items"]))


def test_a_full_batch_of_the_widest_statements_is_accepted(cluster, plain):
    table = priced_table(cluster.client(), 0)
    changes = [
        change_of(key(number), key(number) | {f"a{number}-{each}": {"N": "1"} for each in range(GUARDED_MAX)})
        for number in range(BATCH_CHANGES_MAX)
    ]
    answer = plain.call("BatchExecuteStatement", Statements=[statement_of(table, each) for each in changes])
    assert {error_in(each).type for each in answer["Responses"]} == {"ConditionalCheckFailedException"}


@pytest.fixture
def backfill(cluster, monkeypatch):
    """Runs the command, and returns how often it has sent each operation. `before` gets each batch."""

    def run(table, *options, before=lambda _: None):
        def counting(self, operation, request={}, *rest, **members):  # noqa: B006
            sent[operation] += 1
            if operation == "BatchExecuteStatement":
                before(request["Statements"])
            return call(self, operation, request, *rest, **members)

        sent = Counter()
        monkeypatch.setattr(EndpointClient, "call", counting)
        limits = ("--write-units", "5000", "--segments", "1", "--endpoint", cluster.endpoint)
        assert main(["table", "backfill", table, *limits, *options]) == 0
        return sent

    call = EndpointClient.call
    return run


def test_writes_travel_in_batches_and_those_of_the_application_survive(cluster, backfill, capsys):
    def meanwhile(statements):
        if len(statements) == BATCH_CHANGES_MAX:
            raised, deleted = (int(each["Parameters"][2]["N"]) for each in statements[:2])
            put(client, table, raised, price=7_000)
            client.delete_item(TableName=table, Key=key(deleted))
            expected[raised] = 700_000
            del expected[deleted]

    table, expected = priced_table(client := cluster.client(), 60), in_cents(60)
    sent = backfill(table, "--transform", "cents.py:convert", "--overwrite", "--undo-file", "u", before=meanwhile)
    assert (len(expected), numbers_in(client, table)) == (59, expected)
    assert "59 changed, 1 deleted meanwhile" in capsys.readouterr().out
    assert sent["UpdateItem"] + sent["BatchExecuteStatement"] < 10
    assert main(["table", "undo-backfill", table, "u", "--write-units", "5000", "--endpoint", cluster.endpoint]) == 0
    assert numbers_in(client, table) == {number: cents // 100 for number, cents in expected.items()}


@pytest.mark.parametrize("name", ['a" REMOVE "price', "two\nlines", "x" * 4_100], ids=["quote", "line", "long"])
def test_a_name_that_does_not_fit_into_a_statement_is_written_by_updates(cluster, backfill, name):
    table = priced_table(client := cluster.client(), 5)
    sent = backfill(table, "--set", f"{name}={{price}}")
    assert (sent["UpdateItem"], sent["BatchExecuteStatement"]) == (5, 0)
    assert numbers_in(client, table, name) == numbers_in(client, table) == {each: each + 1 for each in range(5)}
