"""The measured tables and their items. Items are numbered, and those of a *collection* share a partition key."""

import base64
import random
import time
from collections.abc import Iterable
from typing import Any

type Body = dict[str, Any]

LARGE, INDEXED = "large", "indexed"
COLLECTION_ITEMS = 20
BATCH_ITEMS = 25
DAY_S = 86_400
INDEXED_MEMBERS: Body = {
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ("pk", "sk", "place", "buyer")],
    "LocalSecondaryIndexes": [
        {
            "IndexName": "local",
            "KeySchema": [{"AttributeName": "pk", "KeyType": "HASH"}, {"AttributeName": "place", "KeyType": "RANGE"}],
            "Projection": {"ProjectionType": "KEYS_ONLY"},
        }
    ],
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "global",
            "KeySchema": [{"AttributeName": "buyer", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
    "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
}
"""What CreateTable has for the indexed table alone."""


def key_of(number: int) -> Body:
    collection, member = divmod(number, COLLECTION_ITEMS)
    return {"pk": {"S": str(collection)}, "sk": {"S": str(member)}}


class TableItems:
    """Draws the keys and items of a table with `count` items, at random from the seed."""

    def __init__(self, name: str, count: int, item_bytes: int, seed: str) -> None:
        self.name, self.count = name, count
        self.dice = random.Random(seed)
        self._item_bytes = item_bytes
        self._order, self._taken = self.any_numbers(count), 0

    def any_key(self) -> Body:
        return key_of(self.dice.randrange(self.count))

    def any_numbers(self, count: int) -> list[int]:
        return self.dice.sample(range(self.count), count)

    def next_numbers(self, count: int) -> list[int]:
        """Return the next numbers of one random order of all items, which begins again at its end."""
        first, self._taken = self._taken, self._taken + count
        return [self._order[at % self.count] for at in range(first, self._taken)]

    def item(self, number: int) -> Body:
        """Return a new version of an item. In the indexed table it has expired, and moves in both indexes."""
        item = key_of(number) | {"buyer": self.any_key()["pk"]}
        if self.name == INDEXED:
            item["place"] = {"S": self.dice.randbytes(4).hex()}
            item["expires"] = {"N": str(int(time.time()) - DAY_S - self.dice.randrange(DAY_S))}
        used = sum(len(name) + len(text) for name, value in item.items() for text in value.values()) + len("data")
        filling = self.dice.randbytes((self._item_bytes - used) // 4 * 3)
        return item | {"data": {"S": base64.b64encode(filling).decode()}}

    def any_put(self) -> Body:
        """Return the body of a PutItem that overwrites a random item."""
        return {"TableName": self.name, "Item": self.item(self.dice.randrange(self.count))}

    def batch(self, numbers: Iterable[int]) -> Body:
        """Return the body of a BatchWriteItem that puts these items."""
        return {"RequestItems": {self.name: [{"PutRequest": {"Item": self.item(number)}} for number in numbers]}}
