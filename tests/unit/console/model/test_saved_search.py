"""The search that the address of the Items tab keeps."""

import pytest

from trizone.console.model.item_actions import Criterion
from trizone.console.model.saved_search import SavedSearch, saved_search
from trizone.data_tools.loading.schema import schema_with_keys

TABLE = schema_with_keys({"id": "S", "day": "N"})


def reloaded(search):
    return saved_search(search.text(), TABLE)


@pytest.mark.parametrize(
    "search",
    [
        SavedSearch(
            keys=[Criterion("id", value="a&b #ü"), Criterion("day", "N", "between", "1", "2")], descending=True
        ),
        SavedSearch(filters=[Criterion("tags", "JSON", "contains", '"x"')]),
        SavedSearch(statement="SELECT * FROM t"),
    ],
)
def test_a_search_survives_a_reload(search):
    assert reloaded(search) == search


@pytest.mark.parametrize(
    "search",
    [
        SavedSearch(statement="DELETE FROM t WHERE id = 'a' AND day = 1"),
        SavedSearch(statement="/* SELECT */ UPDATE t SET a = 1 WHERE id = 'a' AND day = 1"),
        SavedSearch(statement="SELECT * FROM t" + " " * 9_000),
        SavedSearch(index="gone"),
        SavedSearch(keys=[Criterion("id", "N", value="1")]),
        SavedSearch(keys=[Criterion("id", operator="<", value="a")]),
        SavedSearch(filters=[Criterion("a", operator="like")]),
        SavedSearch(filters=[Criterion("a", "X")]),
    ],
)
def test_a_write_or_a_search_that_does_not_fit_is_dropped(search):
    assert reloaded(search) == SavedSearch()


@pytest.mark.parametrize("text", ["", "{", "[]", '{"keys": 1}', '{"descending": true}' + " " * 3_000])
def test_a_damaged_address_is_no_search(text):
    assert saved_search(text, TABLE) == SavedSearch()
