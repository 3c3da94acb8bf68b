"""Definitions of global indexes, and waiting for them."""

from collections.abc import Callable
from typing import Any

from tests.support.endpoint import Item, key_types
from tests.support.waiting import eventually

SECONDS_MAX = 30.0
"""How long an index may take to show a write, or to be made, before a test gives up."""


def index(name: str, *keys: str, projection: str = "ALL", include: tuple[str, ...] = (), hashes: int = 1) -> Item:
    """An element of GlobalSecondaryIndexes; the first `hashes` of `keys` are HASH attributes."""
    shown: Item = {"ProjectionType": projection}
    if include:
        shown["NonKeyAttributes"] = list(include)
    schema = [
        {"AttributeName": key, "KeyType": "HASH" if number < hashes else "RANGE"} for number, key in enumerate(keys)
    ]
    return {"IndexName": name, "KeySchema": schema, "Projection": shown}


def definitions(*attributes: str) -> list[Item]:
    return [{"AttributeName": key, "AttributeType": type_} for key, type_ in key_types(*attributes)]


def first_wanted(ask: Callable[[], Any], wanted: Callable[[Any], bool]) -> Any:
    """Return the first answer that is wanted, which may be empty. Indexes follow their table a little later."""
    last = {}

    def is_wanted() -> bool:
        last["answer"] = ask()
        return wanted(last["answer"])

    eventually(is_wanted, "the index follows its table", last, timeout=SECONDS_MAX)
    return last["answer"]
