"""PartiQL's strict rules in both positions, and how statements find their keys in either."""

import random

import pytest

from tests.support.endpoint import VALIDATION, n, new_table, refused, s
from tests.support.strict import both_positions
from trizone import Cluster
from trizone.api.partiql.next_token import fingerprint
from trizone.dynamo.strict import StrictRule
from trizone.router.items import statement_reads

pytestmark = pytest.mark.extended

OVERLAP = "Overlapping conditions with range keys are not supported in where clause"
TOO_MANY = "Too many decomposed read operations for a given query."
WRONG_TYPE = "Key attribute's data type should match its data type in table's schema: Key "
SCALARS = "Key attributes must be scalars; list random access '[]' and map lookup '.' are not allowed: Key "
KEYS = [(shelf, slot) for shelf in range(23) for slot in (1, 2)]


@pytest.fixture(scope="module")
def clients():
    """By position. Both have the same tables."""
    index = {
        "IndexName": "turned",
        "KeySchema": [{"AttributeName": "slot", "KeyType": "HASH"}, {"AttributeName": "shelf", "KeyType": "RANGE"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    with Cluster(lazy_partitions=False) as lenient, Cluster(strict=True, lazy_partitions=False) as strict:
        clients = {False: lenient.client(), True: strict.client()}
        for client in clients.values():
            client.create_table(**new_table("books", "shelf:N", "slot:N", GlobalSecondaryIndexes=[index]))
            client.create_table(**new_table("notes", "id:S"))
            for half in KEYS[:23], KEYS[23:]:
                puts = [{"PutRequest": {"Item": {"shelf": n(a), "slot": n(b), "offset": n(a % 2)}}} for a, b in half]
                assert not client.batch_write_item(RequestItems={"books": puts})["UnprocessedItems"]
        yield clients


@pytest.fixture
def client(clients, strict):
    return clients[strict]


def pages(choose_client, where, source="books", **options):
    found = []
    while not found or options.get("NextToken"):
        page = choose_client().execute_statement(Statement=f"SELECT * FROM {source} WHERE {where}", **options)
        found.append([(int(item["shelf"]["N"]), int(item["slot"]["N"])) for item in page["Items"]])
        options["NextToken"] = page.get("NextToken")
    return found


def batch_member(client, statement, **members):
    return client.batch_execute_statement(Statements=[{"Statement": statement, **members}])["Responses"][0]


def check_read(client, strict, where, error, count):
    """The statement gives `count` items, or with `strict` the error, also in a batch and a transaction."""
    statement = f"SELECT * FROM books WHERE {where}"
    if not (strict and error):
        assert sum(map(len, pages(lambda: client, where))) == count
        return
    with refused(VALIDATION, error):
        client.execute_statement(Statement=statement)
    assert batch_member(client, statement) == {"Error": {"Code": "ValidationError", "Message": error}}
    with refused(VALIDATION, error):
        client.execute_transaction(TransactStatements=[{"Statement": statement}])


@pytest.mark.rotating_repeats
@both_positions(StrictRule.PAGES_OF_TEN_READS)
@pytest.mark.parametrize(
    ("where", "options", "lenient", "on_aws"),
    [
        (f"shelf IN {list(range(23))}", {}, [46], [20, 20, 6]),
        (f"shelf IN {list(range(10))}", {}, [20], [20]),
        (f"shelf IN {list(range(23))} AND slot = 1", {"Limit": 15}, [15, 8], [10, 10, 3]),
        (f"shelf IN {list(range(23))} AND slot = 1", {"Limit": 7}, [7, 7, 7, 2], [7, 7, 7, 2]),
        (f"shelf IN {list(range(-12, 2))}", {}, [4], [0, 4]),
        (f"shelf IN {list(range(6))} AND slot IN [1, 2]", {}, [12], [10, 2]),
        (f"shelf = 4 AND slot IN {list(range(-9, 3))}", {}, [2], [0, 2]),
        (f'shelf IN {list(range(12))} AND "offset" IN [1, 5]', {}, [12], [10, 2]),
        (f"(shelf IN {list(range(9))} OR shelf = 9) AND slot = 1 OR shelf = 10", {}, [12], [10, 2]),
        ("shelf IN [-1, 0, 1] AND slot = 1", {"Limit": 2}, [2], [1, 1]),
        (f"shelf IN {list(range(23))} AND slot <> 1", {}, [23], [23]),
        (f"slot = 1 AND shelf IN {list(range(11))}", {"source": "books.turned"}, [11], [10, 1]),
    ],
)
def test_a_page_makes_ten_reads(client, strict, where, options, lenient, on_aws):
    assert list(map(len, pages(lambda: client, where, **options))) == (on_aws if strict else lenient)


@both_positions(StrictRule.PAGES_OF_TEN_READS)
def test_reads_come_in_the_order_of_keys(client, strict):
    (page,) = pages(lambda: client, "shelf IN [10, 2, 9] AND slot = 1")
    assert [shelf for shelf, _ in page] == ([2, 9, 10] if strict else [10, 2, 9])
    (page,) = pages(lambda: client, "shelf IN [2, 10] AND slot IN [1, 2] ORDER BY shelf DESC, slot DESC")
    assert page == [(10, 2), (10, 1), (2, 2), (2, 1)]


@pytest.mark.parametrize("first", [False, True])
@pytest.mark.parametrize("condition", ["", "AND slot IN [2, 1]", "ORDER BY shelf DESC, slot DESC"])
def test_a_token_works_in_the_other_position(clients, first, condition, monkeypatch):
    monkeypatch.setattr(statement_reads, "fingerprint", lambda _, *rest: fingerprint(1, *rest))  # as for one table
    shelves = random.Random(5).sample(range(25), 25)
    turns = iter([clients[first], clients[not first]] * 30)
    found = pages(lambda: next(turns), f"shelf IN {shelves} {condition}", Limit=13)
    assert sorted(key for page in found for key in page) == KEYS


@pytest.mark.rotating_repeats
@both_positions(StrictRule.TOO_MANY_READS)
@pytest.mark.parametrize(
    ("where", "error", "count"),
    [
        (f"shelf IN {list(range(50))}", "", 46),
        (f"shelf IN {list(range(51))}", TOO_MANY, 46),
        (f"shelf IN {list(range(17))} AND slot IN [1, 2, 3]", TOO_MANY, 34),
        (f"shelf IN {list(range(100))} AND slot IN {list(range(100))}", TOO_MANY, 46),
        (" OR ".join(f"shelf = {each}" for each in range(51)), TOO_MANY, 46),
        (f'shelf IN {list(range(30))} AND ("offset" = 0 OR "offset" IN [1, 2])', "", 46),
        (f"(shelf IN {list(range(60))} AND slot IN {list(range(60))} OR a = 1) AND b IS MISSING", "", 46),
    ],
    ids=range(7),
)
def test_a_statement_makes_fifty_reads(client, strict, where, error, count):
    check_read(client, strict, where, error, count)


@both_positions(StrictRule.OVERLAPPING_READS)
@pytest.mark.parametrize(
    ("where", "error", "count"),
    [
        ("shelf IN [7, 8, 7.0]", OVERLAP, 4),
        ("shelf = 7 AND slot IN [1, 1]", OVERLAP, 1),
        ("shelf = 7 AND a = 1 OR shelf = 7 AND a IS MISSING", OVERLAP, 2),
        ("shelf = 7 AND (slot <= 1 OR slot BETWEEN 1 AND 2)", OVERLAP, 2),
        ('shelf = 7 AND (slot = 1 OR "offset" = 1)', OVERLAP, 2),
        ("shelf = 7 AND (slot < 2 OR slot >= 2)", "", 2),
        ("shelf IN [7, 7] OR a = 1", "", 2),
        ("shelf = 7 AND 7 = shelf", "", 2),
    ],
)
def test_reads_do_not_overlap(client, strict, where, error, count):
    check_read(client, strict, where, error, count)


@both_positions(StrictRule.KEY_TYPE_IN_LIST, StrictRule.PATH_INTO_KEY)
@pytest.mark.parametrize(
    ("where", "error", "count"),
    [
        ("shelf = 7 AND slot IN ['one', 2]", WRONG_TYPE + "slot", 1),
        ("shelf = 7 AND (slot = 1 OR slot > 'one')", WRONG_TYPE + "slot", 1),
        ("shelf = 'seven' AND (slot >= 1 AND slot <= 2)", "", 0),
        ("shelf IN ['seven', 7] AND slot <> 1", "", 1),
        ("shelf[0] = 7", SCALARS + "shelf", 0),
        ("shelf = 7 AND slot.a IS MISSING", SCALARS + "slot", 2),
    ],
)
def test_keys_are_scalars_of_their_type(client, strict, where, error, count):
    check_read(client, strict, where, error, count)


@both_positions(StrictRule.PATH_INTO_KEY)
def test_a_write_has_no_path_into_a_key(client, strict):
    statement = "DELETE FROM notes WHERE id = 'none' AND id.a IS MISSING"
    error = {"Code": "ValidationError", "Message": SCALARS + "id"}
    assert batch_member(client, statement).get("Error") == (error if strict else None)


@both_positions(StrictRule.PARAMETER_IN_LITERAL)
@pytest.mark.parametrize(
    ("value", "stored", "error"),
    [
        ("?", s("x"), ""),
        ("{'b': ?}", {"M": {"b": s("x")}}, "Unsupported data type: Parameter under key root.b at 2:7:1"),
        ("[1, ?]", {"L": [n(1), s("x")]}, "Unsupported data type: Parameter under key root[1] at 2:5:1"),
        ("<<?>>", {"SS": ["x"]}, "DynamoDB only supports either numbers or strings in bags at 2:3:1"),
    ],
)
def test_a_literal_holds_no_parameter(client, strict, value, stored, error):
    insert = {"Statement": f"INSERT INTO notes VALUE {{'id': ?, 'a':\n{value}}}", "Parameters": [s(value), s("x")]}
    update = {"Statement": f"UPDATE notes SET b =\n{value} WHERE id = ?", "Parameters": [s("x"), s(value)]}
    if strict and error:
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


@both_positions(StrictRule.RESERVED_NAME, StrictRule.EMPTY_NAME)
@pytest.mark.parametrize(
    ("where", "error"),
    [
        ("Offset IS MISSING AND offset = 1", "Statement wasn't well formed, can't be processed: Unexpected keyword"),
        ("a.nulls IS MISSING", "Statement wasn't well formed, can't be processed: Invalid path dot component"),
        ('"offset" = 1 ORDER BY slot NULLS LAST', ""),
        ('a."" IS MISSING', "Path component cannot be an empty string"),
    ],
)
def test_names_that_dynamodb_refuses(client, strict, where, error):
    check_read(client, strict, f"shelf = 7 AND {where}", error, 2)


@pytest.mark.parametrize("strict", [False, True])
class TestInEitherPosition:
    @pytest.mark.parametrize("where", ["shelf IN [7] AND slot = 1", "slot IN (1) AND shelf = 7 AND shelf = 7"])
    def test_a_list_of_one_value_names_an_item(self, client, where):
        statement, item = f"SELECT slot FROM books WHERE {where}", {"slot": n(1)}
        assert batch_member(client, statement) == {"TableName": "books", "Item": item}
        assert client.execute_transaction(TransactStatements=[{"Statement": statement}])["Responses"] == [
            {"Item": item}
        ]
        with refused(VALIDATION, "mandatory equality on all key attributes"):
            client.execute_statement(Statement=f"DELETE FROM books WHERE {where}")

    @pytest.mark.parametrize("verb", ["UPDATE books SET a = 1", "DELETE FROM books"])
    def test_a_write_has_one_whole_key(self, client, verb):
        two_values = f"{verb} WHERE shelf = 7 AND slot = 1 AND 2 = slot"
        with refused(VALIDATION, "Multiple conditions on same key slot. Only single item Update/Insert/Delete"):
            client.execute_statement(Statement=two_values)
        for wrong in (two_values, f"{verb} WHERE shelf = 8", verb):
            statements = [{"Statement": "DELETE FROM notes WHERE id = 'none'"}, {"Statement": wrong}]
            with refused("TransactionCanceledException", "[None, ValidationError]"):
                client.execute_transaction(TransactStatements=statements)

    def test_a_read_by_key_needs_the_keys_types(self, client):
        with refused(VALIDATION, WRONG_TYPE + "slot"):
            client.execute_statement(Statement="SELECT * FROM books WHERE shelf = 7 AND slot > 'one'")

    def test_no_attribute_gets_an_empty_name(self, client):
        with refused(VALIDATION, "Path component cannot be an empty string"):
            client.execute_statement(Statement='UPDATE books SET "" = 1 WHERE shelf = 7 AND slot = 1')
