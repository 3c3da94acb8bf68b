"""What is written into a design file is read back unchanged."""

from base64 import b64encode
from pathlib import Path
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from trizone.data_tools.design.file.reading import design_of, document_of
from trizone.data_tools.design.file.writing import constant, plain_item, toml_text
from trizone.data_tools.design.sample import Sample
from trizone.dynamo.values import AttributeValue, canonical_value

pytestmark = pytest.mark.extended

ODD = ["$M", "$NULL", "$SS", "$B", "value", "items", "count", "{a}", "{{", '"""', "\\u0041", "\n# x", "\x7f\ufeff\r"]
TEXTS = st.sampled_from(ODD) | st.text(max_size=8)
NAMES = TEXTS.filter(lambda name: name not in ("", "id"))
NUMBERS = st.builds("{}E{}".format, st.integers(1 - 10**38, 10**38 - 1), st.just(0) | st.integers(-130, 88))
BINARIES = st.binary(max_size=4).map(lambda each: b64encode(each).decode())
SCALARS = st.one_of(
    *(st.fixed_dictionaries({kind: content}) for kind, content in (("S", TEXTS), ("N", NUMBERS), ("B", BINARIES))),
    st.sampled_from([{"BOOL": True}, {"BOOL": False}, {"NULL": True}]),
    st.fixed_dictionaries({"SS": st.lists(TEXTS, min_size=1, max_size=3, unique=True)}),
    st.fixed_dictionaries({"BS": st.lists(BINARIES, min_size=1, max_size=3, unique=True)}),
    st.fixed_dictionaries({"NS": st.lists(NUMBERS, min_size=1, max_size=1)}),
)
VALUES = st.recursive(
    SCALARS,
    lambda inner: (
        st.fixed_dictionaries({"L": st.lists(inner, max_size=3)})
        | st.fixed_dictionaries({"M": st.dictionaries(NAMES, inner, max_size=2)})
    ),
    max_leaves=5,
).map(canonical_value)


@pytest.mark.rotating
@given(st.dictionaries(NAMES, VALUES, max_size=4), NAMES, TEXTS)
@example({"a": {"M": {"$NULL": {"N": "1"}}}, "b": {"N": "9" * 38}, "c": {"M": {}}}, "a.b", "x\n[tables.more]")
def test_items_constants_and_names_survive(item: dict[str, AttributeValue], name: str, comment: str) -> None:
    given_item, constants = {"id": {"S": "a"}} | item, {"id": {"S": "b"}} | item
    entities: dict[str, Any] = {
        name: {"items": [plain_item(given_item)]},
        "id": {"count": 1, "attributes": {each: constant(value) for each, value in constants.items()}},
    }
    document = {"tables": {"things": {"partition_key": "id"}}, "entities": entities}
    read = document_of(toml_text(document, {(): comment, ("entities", name): comment}).encode())
    assert read == document
    assert [each.item for each in Sample(design_of(read)).stored["things"].values()] == [given_item, constants]


@pytest.mark.parametrize("path", sorted(Path("examples/designs").glob("*.toml")), ids=lambda path: path.name)
def test_the_examples_survive(path: Path) -> None:
    document = document_of(path.read_bytes())
    assert document_of(toml_text(document).encode()) == document


def test_the_layout_has_sections_inline_attributes_and_one_item_a_line() -> None:
    document = {
        "tables": {"shop": {"indexes": {"by.day": {"partition_key": "day"}}, "partition_key": "id", "sort_key": None}},
        "entities": {"order": {"attributes": {"id": {"unique": True}}, "count": 20_000, "items": [{"id": 1}, {}]}},
        "utilization": 0.5,
    }
    assert toml_text(document, {("entities", "order", "count"): "In production."}) == (
        'utilization = 0.5\n\n[tables.shop]\npartition_key = "id"\n\n[tables.shop.indexes."by.day"]\n'
        'partition_key = "day"\n\n[entities.order]\n# In production.\ncount = 20_000\n'
        "items = [\n  { id = 1 },\n  {},\n]\n\n[entities.order.attributes]\nid = { unique = true }\n"
    )
