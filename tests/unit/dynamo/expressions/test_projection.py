"""Projections of items."""

from copy import deepcopy

import pytest

from tests.support.expression_tables import Case, cases
from trizone.dynamo.expressions.projection import CACHED_BYTES_MAX, project, projector_of
from trizone.dynamo.expressions.tree import Path, decode_projection, encode
from trizone.dynamo.values import dump


@pytest.mark.parametrize("case", cases("projections"))
def test_project(case: Case) -> None:
    compiled = case.compile()
    tree = decode_projection(compiled.encoded_projection)
    assert tree == compiled.projection
    item = case.item
    before = deepcopy(item)
    assert project(tree, item) == case.answered_item
    assert item == before
    assert projector_of(compiled.encoded_projection)([dump(item)]) == [dump(case.answered_item)]


def test_only_projections_of_a_usual_size_stay_in_memory():
    short, long = (encode((Path((name,)),)) for name in ("a", "a" * CACHED_BYTES_MAX))
    assert projector_of(short) is projector_of(short)
    assert projector_of(long) is not projector_of(long)
    wanted = {"a" * CACHED_BYTES_MAX: {"N": "1"}}
    assert projector_of(long)([dump(wanted | {"b": {"N": "2"}})]) == [dump(wanted)]
