"""Design files as people save them, and their mistakes."""

import re

import pytest

from tests.support.samples.designs import EXAMPLES, predicted, shop, sized
from tests.support.sources import ROOT
from trizone.data_tools.design.file.reading import FILE_BYTES_MAX, prediction_of
from trizone.data_tools.design.model import DesignError

SHOP = (EXAMPLES / "food-shop.toml").read_text()
USERS = (EXAMPLES / "users.toml").read_text()


@pytest.mark.rotating
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_saved_on_windows_gives_the_same_usage(encoding):
    assert prediction_of(SHOP.replace("\n", "\r\n").encode(encoding)).usage == prediction_of(SHOP.encode()).usage


@pytest.mark.rotating
def test_the_design_in_the_manual_works():
    text = re.search(r"```toml\n(.*?)```", (ROOT / "docs/using/design-file.md").read_text(), re.S)[1]
    assert [each.failure for each in prediction_of(text.encode()).usage.patterns] == ["", "", ""]


@pytest.mark.parametrize(
    ("text", "old", "new", "problem"),
    [
        (SHOP, "sort_key", "sortkey", "sortkey is not a key of [tables.orders]. Did you mean sort_key?"),
        (SHOP, '= "orderKey"', '= "orderkey"', "Did you mean orderKey?"),
        (SHOP, "[tables.orders]", "[table.orders]", "Did you mean tables?"),
        (SHOP, "per_second = 10\n", "per_secnd = 10\n", "Did you mean per_second?"),
        (SHOP, "per_second = 10\n", 'per_second = "10"\n', "per_second is not valid: expected float, got str."),
        (SHOP, "per_second = 10\n", "per_second = nan\n", "per_second is not valid"),
        (SHOP, 'range = "orderDate"', 'range = "orderDay"', "Did you mean orderDate?"),
        (SHOP, 'range = "orderDate"', 'set = ["amount"]', "set does not go with read."),
        (SHOP, 'range = "orderDate"', "where = { amount = { betwen = [1, 2] } }", "Did you mean between?"),
        (SHOP, 'range = "orderDate"', "where = { amount = { between = [2, 1] } }", "a lower and an upper bound"),
        (USERS, 'where = { group = "A" }\nexpect = 2', "where = { SK = 5 }\nexpect = 0", "a value of type S"),
        (SHOP, 'range = "orderDate"', 'index = "by_date"', "by_date is not an index of its table."),
        (
            USERS,
            'read = "order"\nwhere = { userId = "123" }\nexpect = 2',
            'set = { PlacedId = 5 }\nupdate = "order"',
            "does not fit",
        ),
        (SHOP, 'put = "order"', 'put = "ordr"', "Did you mean order?"),
        (SHOP, "distinct = 200", "distinkt = 200", "Did you mean distinct?"),
        (SHOP, "distinct = 200", "distinct = 0", "distinct is not valid"),
        (SHOP, "distinct = 200", "distinct = 2, bytes = 3", "needs exactly one of"),
        (SHOP, "distinct = 200", "choices = { a = nan }", "weights above 0"),
        (SHOP, "{ distinct = 200 }", "1e200", "amount is not valid"),
        (SHOP, "{orderDate}#", "{orderDat}#", "Did you mean orderDate?"),
        (SHOP, "{orderDate}#", "{orderKey}#", "orderKey needs orderKey."),
        (SHOP, "#{orderId}", "#{orderId", "A brace is not closed"),
        (SHOP, "O{n:04}", "O{n.__class__}", "A format needs the field {n}"),
        (SHOP, "[tables.orders]", '[tables."my orders"]', "DynamoDB would refuse this table"),
        (USERS, 'partition_key = "SK"', 'partiton_key = "SK"', "[tables.users.indexes.inverted]. Did you mean"),
        (USERS, 'where = { group = "A" }', 'where = { grup = "A" }', "Did you mean group?"),
        (USERS, 'items = [{ userId = "123", name', 'items = [{ user = "123", name', "Item 1 of profile does not fit"),
    ],
)
def test_a_mistake_is_named_with_its_key(text, old, new, problem):
    changed = text.replace(old, new, 1)
    section = re.findall(r"^\[(.*)\]", changed[: changed.index("\n", text.index(old))], re.MULTILINE)[-1]
    with pytest.raises(DesignError, match=re.escape(problem)) as raised:
        prediction_of(changed.replace("\n", "\r\n").encode())
    assert str(raised.value).startswith("table: " if section == "table.orders" else section)


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (b"", "needs a table"),
        (b"[tables.orders\n", "not valid TOML.*line 1"),
        ("# caf\xe9\n".encode("cp1252"), "line 1 is not UTF-8"),
        (b"a = " + b"[" * 5_000, "not valid TOML"),
        (b"a = 1e99999999999999999999", "not valid TOML"),
        (b" " * (FILE_BYTES_MAX + 1), "may have 4 MB"),
    ],
    ids=range(6),
)
def test_a_file_that_cannot_be_read(content, problem):
    with pytest.raises(DesignError, match=problem):
        prediction_of(content)


def test_a_small_file_cannot_ask_for_a_huge_sample():
    design = sized(400_000, {})
    design["entities"]["thing"]["items"] *= 5_000
    with pytest.raises(DesignError, match="exceeds 256 MB"):
        predicted(design)


def test_templates_cannot_multiply_without_bound():
    doubling = {f"t{level + 1}": f"{{t{level}}}" * 2 for level in range(60)}
    with pytest.raises(DesignError, match="more than 100 parts"):
        predicted(shop(attributes={"t0": "x", **doubling}))
    with pytest.raises(DesignError, match="Item size has exceeded"):
        predicted(shop(attributes={"big": {"bytes": 400_000}, "bigger": "{big}{big}"}))


@pytest.mark.parametrize(
    ("index", "most"), [({"partition_key": "storeId"}, 20), ({"local": True, "sort_key": "amount"}, 5)]
)
def test_a_table_has_at_most_20_global_and_5_local_indexes(index, most):
    indexes = {f"index{number}": index for number in range(most + 1)}
    with pytest.raises(DesignError, match=f"limit of {most}"):
        predicted(shop(indexes=indexes))
    indexes.popitem()
    assert len(predicted(shop(indexes=indexes, count=1, one={"delete": "order"})).usage.tables[0].items) == most + 1


def test_a_pasted_character_is_named_by_its_place():
    with pytest.raises(DesignError, match="at line 2, column 17"):
        prediction_of("[tables.a]\r\npartition_key = \u201cid\u201d".encode())
