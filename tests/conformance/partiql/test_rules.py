"""PartiQL: pages of key reads, column names, nesting, and exact error texts."""

import pytest

from tests.conformance.partiql.statements import NOT_WELL_FORMED, filled, items, run
from tests.support.endpoint import VALIDATION, n, new_table, random_name, refused, s


@pytest.fixture(scope="module")
def p(client, strings):
    """A partition key with the sort keys "0" to "4"."""
    return filled(client, strings)


@pytest.mark.parametrize(
    ("condition", "limit", "pages"),
    [
        ("c = '2'", 1, [("2", 1)]),
        ("c IN ['4', '0']", 1, [("0", 1), ("4", 1)]),
        ("c IN ['0', '2', '4'] ORDER BY c DESC", 2, [("42", 2), ("0", 1)]),
        ("(c = '1' OR c = '11' OR c = '3')", 1, [("1", 1), ("", 1), ("3", 1)]),
        ("c IN ['1', '7']", 1, [("1", 1), ("", 1)]),
        ("c > '0' AND c <= '2'", 2, [("12", 1)]),
        ("c >= '3' ORDER BY c DESC", 1, [("4", 1), ("3", 1)]),
        ("(c < '1' OR c BETWEEN '1' AND '2' OR c = '4')", 2, [("01", 2), ("24", 2)]),
        ("(c < '1' OR c = '3')", 1, [("0", 1), ("3", 2)]),
    ],
)
def test_pages_hold_only_the_named_keys(client, strings, p, condition, limit, pages):
    found, options = [], {"Limit": limit, "ConsistentRead": True, "ReturnConsumedCapacity": "TOTAL"}
    for _ in pages:
        page = run(client, f'SELECT c FROM "{strings}" WHERE p = ? AND {condition}', s(p), **options)
        found.append(("".join(item["c"]["S"] for item in page["Items"]), page["ConsumedCapacity"]["CapacityUnits"]))
        options["NextToken"] = page.get("NextToken")
    assert (found, options["NextToken"]) == (pages, None)


def test_a_list_element_is_named_with_its_index(client, strings, p):
    assert items(client, f"SELECT m.x[0] FROM {strings} WHERE p = ? AND c = '3'", s(p)) == [{"x[0]": n(3)}]


def test_an_inserted_item_has_32_levels(client, simple):
    def insert(lists):
        return run(client, f"INSERT INTO {simple} VALUE {{'p': '{random_name()}', 'v': {'[' * lists}1{']' * lists}}}")

    assert insert(31)["Items"] == []
    with refused(VALIDATION, "Nesting Levels have exceeded"):
        insert(32)


WRONG_TYPE = "Key attribute's data type should match its data type in table's schema: Key c"


@pytest.mark.parametrize(
    ("statement", "text"),
    [
        ("DELET FROM t", f"{NOT_WELL_FORMED}Unexpected token after expression"),
        ("SELECT a, b", f"{NOT_WELL_FORMED}Expected FROM after SELECT list"),
        ("SELECT a FROM t; 1", f"{NOT_WELL_FORMED}Unexpected token after semicolon. (Only one query is allowed.)"),
        ("UPDATE t SET a = {'b': 1", f"{NOT_WELL_FORMED}Expected RIGHT_CURLY"),
        ("UPDATE t SET a = [<<1]", f"{NOT_WELL_FORMED}Expected RIGHT_DOUBLE_ANGLE_BRACKET"),
        ("UPDATE t SET a = 2E", NOT_WELL_FORMED),
        ("UPDATE t SET a = 'it's'", NOT_WELL_FORMED),
        ("UPDATE t SET a = 1 /* open", NOT_WELL_FORMED),
        ("SELECT a FROM t LIMIT 25", "Unsupported clause: LIMIT at 1:23:2"),
        ("UPDATE t REMOVE a[-12]", "List index is not within the allowable range; index: [-12] at 1:20:2"),
        ("UPDATE t SET a = a * 2 + 1", "Unsupported operator in Update Expression. Operator: *"),
        ("UPDATE t SET a = a / 2", "Unsupported operator in Update Expression. Operator: /"),
        ("SELECT a.x, x FROM @", "Duplicate identifiers in select clause: x"),
        ("SELECT COUNT(*) FROM @", "Unexpected path component at 1:8:5"),
        ("DELETE FROM @ WHERE p = 'a' AND c = 1", WRONG_TYPE),
        ("SELECT * FROM @ WHERE p = 'a' AND c = 1", WRONG_TYPE),
        (
            "SELECT * FROM @ WHERE p = 'a' AND c = 'b' OR p = 'a' AND n = 1",
            "Overlapping conditions with range keys are not supported in where clause",
        ),
    ],
)
def test_a_statement_has_the_same_error_alone_and_in_a_batch(client, http, strings, statement, text):
    request = {"Statement": statement.replace("@", strings)}
    answer = http.send("ExecuteStatement", request)
    assert (answer.error, answer.message) == (VALIDATION, text)
    (response,) = client.batch_execute_statement(Statements=[request])["Responses"]
    assert response == {"Error": {"Code": "ValidationError", "Message": text}}


def test_an_index_with_a_multi_attribute_key_cannot_be_read(client):
    keys = [{"AttributeName": name, "KeyType": "HASH"} for name in "pc"]
    name, index = random_name(), {"IndexName": "wide", "KeySchema": keys, "Projection": {"ProjectionType": "ALL"}}
    client.create_table(**new_table(name, "p:S", "c:S", GlobalSecondaryIndexes=[index]))
    client.get_waiter("table_exists").wait(TableName=name)
    with refused(VALIDATION, "multi-attribute HASH keys"):
        run(client, f"SELECT MAX(c) FROM {name}.wide")
    client.delete_table(TableName=name)


def test_a_missing_table_cancels_a_transaction(client, simple):
    statements = [{"Statement": f"DELETE FROM {name} WHERE p = 'a'"} for name in (simple, random_name())]
    with refused("TransactionCanceledException", "[None, ResourceNotFound]"):
        client.execute_transaction(TransactStatements=statements)
