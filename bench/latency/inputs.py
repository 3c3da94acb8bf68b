"""The items of the large table, as files to import, and the bodies of large requests."""

import base64
import os
import random
from pathlib import Path
from typing import Any

from bench.harness.requests import key_of

ITEM_BYTES = 1_000
FILE_ITEMS = 25_000
OWNERS = 10_000
BATCH_ITEMS = 25
_LINE = b'{"Item":{"pk":{"S":"%010d"},"sk":{"S":"0"},"owner":{"S":"%04d"},"data":{"S":"%b"}}}\n'
_RANDOM_BYTES = 729
"""In base64 these are 972 bytes, and the rest of the item has 28."""

_ORDER_LINE = {
    "M": {
        "name": {"S": "a name of a product"},
        "count": {"N": "3"},
        "price": {"N": "12.5"},
        "tags": {"SS": ["gift", "new"]},
    }
}
DOCUMENTS = {"L": [_ORDER_LINE] * 1_000}
NUMBERS = {"L": [{"N": "1"}] * 64_000}
TEXT = {"S": "x" * 400_000}


def write_files(folder: Path, count: int) -> None:
    """Write `count` items in DynamoDB's JSON, and sync them, so that no measurement shares the disk with them."""
    folder.mkdir()
    dice = random.Random(1)
    for first in range(0, count, FILE_ITEMS):
        with (folder / f"{first:010}.json").open("wb") as file:
            for number in range(first, min(first + FILE_ITEMS, count)):
                file.write(_LINE % (number, dice.randrange(OWNERS), base64.b64encode(dice.randbytes(_RANDOM_BYTES))))
            file.flush()
            os.fsync(file.fileno())


def large_items(value: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the items of one batch, each with this value."""
    return [key_of(number) | {"data": value} for number in range(BATCH_ITEMS)]


def batch_of(table: str, items: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the body of a BatchWriteItem that puts the items."""
    return {"RequestItems": {table: [{"PutRequest": {"Item": item}} for item in items]}}
