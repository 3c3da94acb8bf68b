"""The size that UpdateItem charges for an expression. The costs were measured on DynamoDB."""

import pytest

from trizone.dynamo.expressions.compile import compile_expressions


@pytest.mark.parametrize(
    ("update", "value", "size"),
    [
        ("SET a = :v", {"S": "xy"}, 22 + 1 + 2),
        ("SET a = :v, bb = :v", {"S": "xy"}, 25 + 19 + 2 + 2),
        ("SET a = :v REMOVE gone", {"S": "xy"}, 25 + 1 + 4),
        ("SET a[7] = :v", {"S": "xy"}, 25 + 1),
        ("SET a.b = :v", {"S": "x"}, 3 + 26),
        ("SET a = a - :v", {"N": "0"}, 3 + 71),
        ("SET a = if_not_exists(a, :v)", {"S": "x"}, 3 + 76),
        ("ADD a :v", {"N": "0"}, 3 + 21),
        ("DELETE a :v", {"SS": ["x" * 1000]}, 3 + 2),
    ],
)
def test_each_clause_has_its_cost(update, value, size):
    assert compile_expressions(update=update, values={":v": value}).update_size == size
