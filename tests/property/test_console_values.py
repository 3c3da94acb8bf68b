"""The editor's texts and typed CSV keep every item, and no cell is a formula."""

import base64
import csv
import io

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.support.tiers import examples
from trizone.console.model.values import item_text, parse_item
from trizone.dynamo.values import canonical_item
from trizone.formats.reader import read_rows
from trizone.formats.rows import ReadOptions
from trizone.formats.typed_csv import columns_of, header_line, item_line

texts = st.lists(st.sampled_from([*"a1=+-@#'\",;| \t\r\n\x00\ufeff\u2028\xa0😀", " (S)", "sep="]), max_size=5).map(
    "".join
)
names = texts.filter(bool) | st.sampled_from(["$M", "$SS", "$B", "pk"])
numbers = st.builds("{}e{}".format, st.integers(1 - 10**38, 10**38 - 1), st.integers(-40, 3))
binaries = st.binary(max_size=4).map(lambda data: base64.b64encode(data).decode())


def typed(**contents):
    return st.one_of([st.fixed_dictionaries({kind: content}) for kind, content in contents.items()])


values = st.recursive(
    typed(S=texts, N=numbers, B=binaries, BOOL=st.booleans(), NULL=st.just(True))
    | typed(SS=texts.map(lambda x: [x]), NS=numbers.map(lambda x: [x]), BS=binaries.map(lambda x: [x])),
    lambda inner: typed(L=st.lists(inner, max_size=2), M=st.dictionaries(names, inner, max_size=2)),
    max_leaves=3,
)
items = st.dictionaries(names, typed(S=texts) | values, max_size=3).map(canonical_item)


@settings(derandomize=True)
@given(items, st.booleans())
def test_the_editor_keeps_an_item(item, as_typed):
    assert parse_item(item_text(item, ["pk"], typed=as_typed), typed=as_typed) == item


@examples(200)
@given(names, st.lists(st.tuples(names, items), min_size=1, max_size=2))
def test_csv_keeps_items_and_has_no_formula_under_any_delimiter(key, rows):
    written = [item | {key: {"S": value}} for value, item in rows]
    columns = list(dict.fromkeys(column for item in written for column in columns_of(item)))
    text = header_line(columns) + "".join(item_line(columns, item) for item in written)
    read = read_rows(io.BytesIO(text.encode()), ReadOptions(format="CSV", keys=(key,), lenient=True))
    assert [row.error or row.item for row in read] == written
    for delimiter in ",;\t":
        for row in csv.reader(io.StringIO(text[1:], newline=""), delimiter=delimiter):
            assert not [cell for cell in row if cell.lstrip(" ").startswith(tuple("=+-@"))]
