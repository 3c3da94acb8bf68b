"""The search of the Items tab as the page's address keeps it. Anybody can write an address, so it holds no write."""

from typing import Final

import msgspec

from trizone.console.model.actions import ApiAction
from trizone.console.model.item_actions import KEY_OPERATORS, OPERATORS, Criterion, is_read
from trizone.console.model.values import TYPES
from trizone.dynamo.definition.spec import TableSpec

PARAMETER: Final = "search"
TEXT_BYTES_MAX: Final = 2_600
"""An address needs up to three characters for each, and proxies refuse one of more than 8 KB."""


class SavedSearch(msgspec.Struct, frozen=True, omit_defaults=True):
    """The fields of the search form. With a `statement`, the form is in its mode PartiQL."""

    index: str = ""
    keys: list[Criterion] = []
    filters: list[Criterion] = []
    descending: bool = False
    statement: str = ""

    def text(self) -> str:
        """Return the value of `PARAMETER`, or "" if the search is empty or too long."""
        encoded = msgspec.json.encode(self)
        return "" if self == SavedSearch() or len(encoded) > TEXT_BYTES_MAX else encoded.decode()


def saved_search(text: str, table: TableSpec) -> SavedSearch:
    """Parse the value of `PARAMETER`. What is long, damaged, a write or unfit for the table gives no search."""
    if len(text) > TEXT_BYTES_MAX:
        return SavedSearch()
    try:
        saved = msgspec.json.decode(text, type=SavedSearch)
    except msgspec.DecodeError, RecursionError:
        return SavedSearch()
    if saved.statement and not is_read(ApiAction("ExecuteStatement", {"Statement": saved.statement})):
        return SavedSearch()
    return saved if _fits(saved, table) else SavedSearch()


def _fits(saved: SavedSearch, table: TableSpec) -> bool:
    """Return whether the table's form can show the search."""
    if saved.index not in ("", *(each.name for each in table.local_indexes + table.global_indexes)):
        return False
    kinds = table.key(saved.index)
    partition_key = table.key(saved.index, "HASH")
    for key in saved.keys:
        operators = ("=",) if key.name in partition_key else KEY_OPERATORS
        if kinds.get(key.name) != key.kind or key.operator not in operators:
            return False
    return all(each.kind in (*TYPES, "JSON") and each.operator in OPERATORS for each in saved.filters)
