"""PartiQL's limits and pages, and how statements find their keys."""

import random

import pytest

from tests.support.endpoint import VALIDATION, n, new_table, refused, s
from trizone import Cluster
from trizone.api.partiql.next_token import encode_token
from trizone.router.items import statement_reads

pytestmark = pytest.mark.extended

OVERLAP = "Overlapping conditions with range keys are not supported in where clause"
TOO_MANY = "Too many decomposed read operations for a given query."
WRONG_TYPE = "Key attribute's data type should match its data type in table's schema: Key "
SCALARS = "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: Key "
KEYS = [(shelf, slot) for shelf in range(23) for slot in (1, 2)]


@pytest.fixture(scope="module")
def client():
    index = {
        "IndexName": "turned",
        "KeySchema": [{"AttributeName": "slot", "KeyType": "HASH"}, {"AttributeName": "shelf", "KeyType": "RANGE"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    with Cluster(lazy_partitions=False) as cluster:
        client = cluster.client()
        client.create_table(**new_table("books", "shelf:N", "slot:N", GlobalSecondaryIndexes=[index]))
        client.create_table(**new_table("notes", "id:S"))
        for half in KEYS[:23], KEYS[23:]:
            puts = [{"PutRequest": {"Item": {"shelf": n(a), "slot": n(b), "offset": n(a % 2)}}} for a, b in half]
            assert not client.batch_write_item(RequestItems={"books": puts})["UnprocessedItems"]
        yield client


def pages(client, where, source="books", **options):
    found = []
    while not found or options.get("NextToken"):
        page = client.execute_statement(Statement=f"SELECT * FROM {source} WHERE {where}", **options)
        found.append([(int(item["shelf"]["N"]), int(item["slot"]["N"])) for item in page["Items"]])
        options["NextToken"] = page.get("NextToken")
    return found


def batch_member(client, statement, **members):
    return client.batch_execute_statement(Statements=[{"Statement": statement, **members}])["Responses"][0]


def check_read(client, where, error, count):
    """The statement gives `count` items, or the error, also in a batch and a transaction."""
    statement = f"SELECT * FROM books WHERE {where}"
    if not error:
        assert sum(map(len, pages(client, where))) == count
        return
    with refused(VALIDATION, error):
        client.execute_statement(Statement=statement)
    assert batch_member(client, statement) == {"Error": {"Code": "ValidationError", "Message": error}}
    with refused(VALIDATION, error):
        client.execute_transaction(TransactStatements=[{"Statement": statement}])


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("where", "options", "sizes"),
    [
        (f"shelf IN {list(range(23))}", {}, [20, 20, 6]),
        (f"shelf IN {list(range(10))}", {}, [20]),
        (f"shelf IN {list(range(23))} AND slot = 1", {"Limit": 15}, [10, 10, 3]),
        (f"shelf IN {list(range(23))} AND slot = 1", {"Limit": 7}, [7, 7, 7, 2]),
        (f"shelf IN {list(range(-12, 2))}", {}, [0, 4]),
        (f"shelf IN {list(range(6))} AND slot IN [1, 2]", {}, [10, 2]),
        (f"shelf = 4 AND slot IN {list(range(-9, 3))}", {}, [0, 2]),
        (f'shelf IN {list(range(12))} AND "offset" IN [1, 5]', {}, [10, 2]),
        (f"(shelf IN {list(range(9))} OR shelf = 9) AND slot = 1 OR shelf = 10", {}, [10, 2]),
        ("shelf IN [-1, 0, 1] AND slot = 1", {"Limit": 2}, [1, 1]),
        (f"shelf IN {list(range(23))} AND slot <> 1", {}, [23]),
        (f"slot = 1 AND shelf IN {list(range(11))}", {"source": "books.turned"}, [10, 1]),
    ],
)
def test_a_page_makes_ten_reads(client, where, options, sizes):
    assert list(map(len, pages(client, where, **options))) == sizes


def test_reads_come_in_the_order_of_keys(client):
    (page,) = pages(client, "shelf IN [10, 2, 9] AND slot = 1")
    assert [shelf for shelf, _ in page] == [2, 9, 10]
    (page,) = pages(client, "shelf IN [2, 10] AND slot IN [1, 2] ORDER BY shelf DESC, slot DESC")
    assert page == [(10, 2), (10, 1), (2, 2), (2, 1)]


def test_a_token_of_an_earlier_release_continues_in_the_statements_order(client, monkeypatch):
    monkeypatch.setattr(statement_reads, "fingerprint", lambda *_: bytes(8))
    shelves = random.Random(5).sample(range(23), 23)
    found = pages(client, f"shelf IN {shelves} AND slot = 1", NextToken=encode_token(3, b"", bytes(8)))
    assert [shelf for page in found for shelf, _ in page] == shelves[3:]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("where", "error", "count"),
    [
        (f"shelf IN {list(range(50))}", "", 46),
        (f"shelf IN {list(range(51))}", TOO_MANY, None),
        (f"shelf IN {list(range(17))} AND slot IN [1, 2, 3]", TOO_MANY, None),
        (f"shelf IN {list(range(100))} AND slot IN {list(range(100))}", TOO_MANY, None),
        (" OR ".join(f"shelf = {each}" for each in range(51)), TOO_MANY, None),
        (f'shelf IN {list(range(30))} AND ("offset" = 0 OR "offset" IN [1, 2])', "", 46),
        (f"(shelf IN {list(range(60))} AND slot IN {list(range(60))} OR a = 1) AND b IS MISSING", "", 46),
    ],
    ids=range(7),
)
def test_a_statement_makes_fifty_reads(client, where, error, count):
    check_read(client, where, error, count)


@pytest.mark.parametrize(
    ("where", "error", "count"),
    [
        ("shelf IN [7, 8, 7.0]", OVERLAP, None),
        ("shelf = 7 AND slot IN [1, 1]", OVERLAP, None),
        ("shelf = 7 AND a = 1 OR shelf = 7 AND a IS MISSING", OVERLAP, None),
        ("shelf = 7 AND (slot <= 1 OR slot BETWEEN 1 AND 2)", OVERLAP, None),
        ('shelf = 7 AND (slot = 1 OR "offset" = 1)', OVERLAP, None),
        ("shelf = 7 AND (slot < 2 OR slot >= 2)", "", 2),
        ("shelf IN [7, 7] OR a = 1", "", 2),
        ("shelf = 7 AND 7 = shelf", "", 2),
    ],
)
def test_reads_do_not_overlap(client, where, error, count):
    check_read(client, where, error, count)


@pytest.mark.parametrize(
    ("where", "error", "count"),
    [
        ("shelf = 7 AND slot IN ['one', 2]", WRONG_TYPE + "slot", None),
        ("shelf = 7 AND (slot = 1 OR slot > 'one')", WRONG_TYPE + "slot", None),
        ("shelf = 'seven' AND (slot >= 1 AND slot <= 2)", "", 0),
        ("shelf IN ['seven', 7] AND slot <> 1", "", 1),
        ("shelf[0] = 7", SCALARS + "shelf", None),
        ("shelf = 7 AND slot.a IS MISSING", SCALARS + "slot", None),
    ],
)
def test_keys_are_scalars_of_their_type(client, where, error, count):
    check_read(client, where, error, count)


def test_a_write_has_no_path_into_a_key(client):
    statement = "DELETE FROM notes WHERE id = 'none' AND id.a IS MISSING"
    error = {"Code": "ValidationError", "Message": SCALARS + "id"}
    assert batch_member(client, statement).get("Error") == error


@pytest.mark.parametrize(
    ("value", "stored", "error"),
    [
        ("?", s("x"), ""),
        ("{'b': ?}", None, "Unsupported data type: Parameter under key root.b at 2:7:1"),
        ("[1, ?]", None, "Unsupported data type: Parameter under key root[1] at 2:5:1"),
        ("<<?>>", None, "DynamoDB only supports either numbers or strings in bags at 2:3:1"),
    ],
)
def test_a_literal_holds_no_parameter(client, value, stored, error):
    insert = {"Statement": f"INSERT INTO notes VALUE {{'id': ?, 'a':\n{value}}}", "Parameters": [s(value), s("x")]}
    update = {"Statement": f"UPDATE notes SET b =\n{value} WHERE id = ?", "Parameters": [s("x"), s(value)]}
    if error:
        with refused(VALIDATION, error):
            client.execute_statement(**insert)
        with refused(VALIDATION, error):
            client.execute_transaction(TransactStatements=[update])
        assert batch_member(client, update.pop("Statement"), **update)["Error"]["Message"].endswith(error)
    else:
        client.execute_statement(**insert)
        client.execute_transaction(TransactStatements=[update])
        item = client.get_item(TableName="notes", Key={"id": s(value)}, ConsistentRead=True)["Item"]
        assert item == {"id": s(value), "a": stored, "b": stored}


@pytest.mark.parametrize(
    ("where", "error"),
    [
        ("Offset IS MISSING AND offset = 1", "Statement wasn't well formed, can't be processed: Unexpected keyword"),
        ("a.nulls IS MISSING", "Statement wasn't well formed, can't be processed: Invalid path dot component"),
        ('"offset" = 1 ORDER BY slot NULLS LAST', ""),
        ('a."" IS MISSING', "Path component cannot be an empty string"),
    ],
)
def test_names_that_dynamodb_refuses(client, where, error):
    check_read(client, f"shelf = 7 AND {where}", error, 2)


@pytest.mark.parametrize("where", ["shelf IN [7] AND slot = 1", "slot IN (1) AND shelf = 7 AND shelf = 7"])
def test_a_list_of_one_value_names_an_item(client, where):
    statement, item = f"SELECT slot FROM books WHERE {where}", {"slot": n(1)}
    assert batch_member(client, statement) == {"TableName": "books", "Item": item}
    assert client.execute_transaction(TransactStatements=[{"Statement": statement}])["Responses"] == [{"Item": item}]
    with refused(VALIDATION, "mandatory equality on all key attributes"):
        client.execute_statement(Statement=f"DELETE FROM books WHERE {where}")


@pytest.mark.parametrize("verb", ["UPDATE books SET a = 1", "DELETE FROM books"])
def test_a_write_has_one_whole_key(client, verb):
    two_values = f"{verb} WHERE shelf = 7 AND slot = 1 AND 2 = slot"
    with refused(VALIDATION, "Multiple conditions on same key slot. Only single item Update/Insert/Delete"):
        client.execute_statement(Statement=two_values)
    for wrong in (two_values, f"{verb} WHERE shelf = 8", verb):
        statements = [{"Statement": "DELETE FROM notes WHERE id = 'none'"}, {"Statement": wrong}]
        with refused("TransactionCanceledException", "[None, ValidationError]"):
            client.execute_transaction(TransactStatements=statements)


def test_a_read_by_key_needs_the_keys_types(client):
    with refused(VALIDATION, WRONG_TYPE + "slot"):
        client.execute_statement(Statement="SELECT * FROM books WHERE shelf = 7 AND slot > 'one'")


def test_no_attribute_gets_an_empty_name(client):
    with refused(VALIDATION, "Path component cannot be an empty string"):
        client.execute_statement(Statement='UPDATE books SET "" = 1 WHERE shelf = 7 AND slot = 1')
