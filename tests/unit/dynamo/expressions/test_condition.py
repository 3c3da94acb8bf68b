"""Conditions on items."""

import pytest

from tests.support.expression_tables import Case, cases
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.expressions.condition import holds
from trizone.dynamo.expressions.tree import decode_condition


def test_the_deepest_conditions_are_judged_on_a_deep_stack() -> None:
    depth = 299
    compiled = compile_expressions(condition="not(" * depth + "a=:x" + ")" * depth, values={":x": {"S": "x"}})

    def below(frames: int) -> bool:
        if frames:
            return below(frames - 1)
        return holds(decode_condition(compiled.encoded_condition), {"a": {"S": "x"}}, compiled.values)

    assert below(200) is False


@pytest.mark.parametrize("case", cases("conditions"))
def test_holds(case: Case) -> None:
    compiled = case.compile()
    tree = decode_condition(compiled.encoded_condition)
    assert tree == compiled.condition
    assert holds(tree, case.item, compiled.values) is (case.answer == "true")
