"""Definitions of global indexes, and waiting for them."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from tests.support.endpoint import Item, key_types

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


def until(ask: Callable[[], Any], wanted: Callable[[Any], bool]) -> Any:
    """The first answer that is wanted: indexes follow their table a little later."""
    give_up = time.monotonic() + SECONDS_MAX
    while not wanted(answer := ask()):
        assert time.monotonic() < give_up, f"still {answer}"
        time.sleep(0.01)
    return answer
