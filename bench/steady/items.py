"""A table's items. Each follows from its number and its version, which a file keeps for all processes.

An item's version rises only once its put is acknowledged or read, and no two writers share an item. The generator
derives the same items in `generator/items.go`.
"""

import base64
import mmap
from collections.abc import Sequence
from functools import cache
from hashlib import shake_128
from itertools import product
from pathlib import Path
from typing import Any

from bench.gigabytes.items import (
    CONNECTIONS,
    VALUE_BYTES,
    WRITE_BATCH,
    Post,
    WrongItemsError,
    batches,
    each_task,
    key_of,
    number_of,
)

TABLE = "items"
ABSENT, VERSION_MAX = 0, 255
_WORDS = "account address balance carrier country courier deliver invoice member payment pending receipt reserve "
_WORDS += "shipped tracking voucher"
_PAIRS = [f"{first} {second} " for first, second in product(_WORDS.split(), repeat=2)]
_TEXT_PAIRS = 1 << 20
_RANDOM_BYTES = 12 << 20


@cache
def word_text() -> str:
    """Return 16 MB of random words, which deflate to about a quarter."""
    return "".join([_PAIRS[choice] for choice in shake_128(b"text").digest(_TEXT_PAIRS)])


@cache
def random_text() -> str:
    """Return 16 MB of random Base64, which deflates to three quarters."""
    return base64.b64encode(shake_128(b"text").digest(_RANDOM_BYTES)).decode()


class VersionedItems:
    """What the table must hold. Values are cut from `text`, so that a check need not draw each one's words.

    `folder` keeps the text, and a byte for each of the `capacity` numbers that the table may ever have.
    """

    def __init__(self, folder: Path, capacity: int, text: str) -> None:
        self.versions_path, self.text_path = folder / "versions", folder / "text"
        self._text = text
        self.text_path.write_text(text, encoding="ascii")
        if not self.versions_path.exists():
            self.versions_path.write_bytes(bytes(capacity))
        with self.versions_path.open("r+b") as file:
            self._versions = mmap.mmap(file.fileno(), 0)

    def __len__(self) -> int:
        """Return how many items there are."""
        return len(self._versions) - self._versions[:].count(ABSENT)

    def absent(self, end: int) -> list[int]:
        """Return the numbers below `end` that have not been put."""
        return [number for number, version in enumerate(self._versions[:end]) if version == ABSENT]

    def item_of(self, number: int, version: int) -> dict[str, Any] | None:
        """Return an item of 1,000 bytes, or None if it is absent."""
        if version == ABSENT:
            return None
        start = int.from_bytes(shake_128(b"%d %d" % (number, version)).digest(8)) % (len(self._text) - VALUE_BYTES)
        return key_of(number) | {"data": {"S": self._text[start : start + VALUE_BYTES]}}

    def current(self, number: int) -> dict[str, Any] | None:
        """Return the item that was last acknowledged."""
        return self.item_of(number, self._versions[number])

    def next(self, number: int) -> dict[str, Any] | None:
        """Return the item that the next put of this number writes."""
        return self.item_of(number, self._next_version(number))

    def acknowledge(self, number: int) -> None:
        """Note that the next item has been put."""
        self._versions[number] = self._next_version(number)

    async def put_all(self, endpoint: str, numbers: Sequence[int]) -> None:
        """Put the next version of these items, in batches."""

        async def put(post: Post, batch: Sequence[int]) -> None:
            puts = [{"PutRequest": {"Item": self.next(number)}} for number in batch]
            await post("BatchWriteItem", {"RequestItems": {TABLE: puts}})
            for number in batch:
                self.acknowledge(number)

        await each_task(endpoint, batches(numbers, WRITE_BATCH), put)

    async def check(self, endpoint: str, *, was_interrupted: bool = False) -> None:
        """Compare every item of a strong scan with its seed. Raises WrongItemsError.

        After an interruption, a put may have been applied without being acknowledged here.
        """
        count = 0

        async def scan(post: Post, segment: int) -> None:
            nonlocal count
            body = {"TableName": TABLE, "ConsistentRead": True, "Segment": segment, "TotalSegments": CONNECTIONS}
            while True:
                page = await post("Scan", body)
                for item in page["Items"]:
                    self._compare(item, was_interrupted)
                count += len(page["Items"])
                if "LastEvaluatedKey" not in page:
                    return
                body["ExclusiveStartKey"] = page["LastEvaluatedKey"]

        await each_task(endpoint, range(CONNECTIONS), scan)
        if count != len(self):
            raise WrongItemsError(f"{TABLE} has {count:,} items instead of {len(self):,}.")

    def _compare(self, item: dict[str, Any], was_interrupted: bool) -> None:
        number = number_of(item)
        if number >= len(self._versions):
            raise WrongItemsError(f"{TABLE} has an item that was never put: {item['pk']}.")
        if item != self.current(number):
            if not was_interrupted or item != self.next(number):
                raise WrongItemsError(f"Item {number} of {TABLE} is wrong.")
            self.acknowledge(number)

    def _next_version(self, number: int) -> int:
        return self._versions[number] % VERSION_MAX + 1
