"""The text of a request's expressions."""

import pytest

from trizone.dynamo.expressions.request import compile_request
from trizone.router.admin.request_shapes import expressions_text


def projection_text(name, value=None):
    request = {"ProjectionExpression": "#a.#a", "ExpressionAttributeNames": {"#a": name}}
    return expressions_text(compile_request("Scan", request), value)


def test_a_huge_name_is_cut_at_each_mention():
    assert projection_text("x" * 60_000) == f"only {'x' * 255}.?"
    assert projection_text("x" * 60_000, str) == f"only {'x' * 255}.{'x' * 255}"


@pytest.mark.parametrize(("name", "shown"), [("city", "city"), ("line1", "line1"), ("u42", "?"), ("1-a-2", "?")])
def test_a_shape_hides_map_keys_with_several_digits(name, shown):
    assert projection_text(name) == f"only {name}.{shown}"
