"""PartiQL that DynamoDB reads, but refuses with a text that names the cause."""

import pytest

from trizone.api.partiql.parse import parse
from trizone.dynamo.errors import ApiError

WHERE = "SELECT * FROM orders WHERE "
OPERATOR = "Unsupported operator in Condition Expression. Operator: "
MALFORMED = "Statement wasn't well formed, can't be processed: "
ONE_TABLE = "Only select from a single table or index is supported."
ORDER = "Argument to ORDER BY must be of type VariableReference. Type: "


@pytest.mark.parametrize(
    ("statement", "text"),
    [
        (WHERE + "city LIKE 'Ber%'", OPERATOR + "like"),
        (WHERE + "city NOT LIKE 'B!%' ESCAPE '!'", OPERATOR + "like"),
        (WHERE + "price * 2 > 10", OPERATOR + "*"),
        (WHERE + "city || zip = 'x'", OPERATOR + "||"),
        (WHERE + "price = + -cost", OPERATOR + "-"),
        (WHERE + "price + 1", OPERATOR + "+"),
        (WHERE + "price = MISSING", "MISSING must be compared using IS operator"),
        (WHERE + "price BETWEEN 1 OR 2", MALFORMED + "Expected AND keyword"),
        (WHERE + "price BETWEEN cost", MALFORMED + "Expected AND keyword"),
        (WHERE + "price BETWEEN 1 AND", MALFORMED + "Expected expression after AND"),
        ("UPDATE orders SET price 1", MALFORMED + "Expected '='"),
        ("SELECT * FROM orders OFFSET 5", "Unsupported clause: OFFSET"),
        (WHERE + "lines[?] = 1", "Unexpected path component at 1:34:1"),
        (WHERE + "lines[0.5] = 1", "Unexpected path component at 1:34:3"),
        (WHERE + 'address."" = 1', "Path component cannot be an empty string"),
        (WHERE + "price = `7`", "Ion Literals are not supported at 1:36:3"),
        (WHERE + "id = 1 ORDER BY a.b", ORDER + "PATH at 1:44:1"),
        (WHERE + "id = 1 ORDER BY 'day'", ORDER + "day at 1:44:5"),
        (WHERE + "id = 1 group by city", "Unsupported clause: GROUP BY"),
        ("SELECT city FROM orders GROUP BY city", "Unsupported clause: GROUP BY"),
        ("SELECT DISTINCT city FROM orders", "Unsupported token in expression: DISTINCT"),
        ("SELECT * FROM orders o JOIN users u ON o.id = u.id", ONE_TABLE),
        ("SELECT * FROM orders, users", ONE_TABLE),
        ("SET price = 1", ONE_TABLE),
        ("INSERT INTO orders VALUE {'id' 1}", MALFORMED + "Expected COLON"),
        (
            "SELECT FROM orders",
            MALFORMED + "Expected identifier or an expression but found unexpected keyword 'from' in a select list.",
        ),
        (
            "UPDATE orders SET price = -cost WHERE id = 1",
            "Incorrect number of operands for operator or function; operator or function: -, number of operands: 1",
        ),
        ('DROP TABLE "orders"', "Unsupported operation: DropTable"),
        ("drop /* it */ table orders;", "Unsupported operation: DropTable"),
        ("orders", "Unsupported operation: Id"),
        ("orders.byCity", "Unsupported operation: Path"),
        ("{'id': 1}", "Unsupported operation: Struct"),
        ("id = 1", "EXISTS can only be used in ExecuteTransaction write requests."),
    ],
)
def test_the_error_names_the_cause(statement, text):
    with pytest.raises(ApiError) as error:
        parse(statement)
    assert error.value.message == text


@pytest.mark.parametrize(
    ("unusual", "usual"),
    [
        ("price = - -7", "price = 7"),
        ('address[city] = address["zip"]', "address.city = address.zip"),
        ("id = 1 ORDER BY day DESC NULLS LAST", "id = 1 ORDER BY day DESC"),
    ],
)
def test_unusual_spellings_are_accepted(unusual, usual):
    one, other = parse(WHERE + unusual), parse(WHERE + usual)
    assert (one.statement, one.fill([])) == (other.statement, other.fill([]))
