"""The food shop of the key simulator: what users choose, and the design document that follows from it.

A *design document* is the parsed form of a file for `trizone design`. It has `tables`, `entities` (recipes for
generating items, where "{name}" inserts another attribute) and `patterns` (requests with their rates; `given` is what
the caller knows). *Sharding* appends one of several suffixes to a partition key, at random or computed from the order's
id.
"""

from dataclasses import dataclass
from typing import Any, Final

from trizone.console.lab.inputs import NumberInput
from trizone.console.model.actions import Json

TABLE_NAME: Final = "orders"
ORDERS_PER_SECOND: Final = 1_500
INDEXES_MAX: Final = 4
RATE: Final = NumberInput("Orders a second", 1, 1_000_000, is_whole=True)
SHARDS: Final = NumberInput("Shards", 1, 100, is_whole=True)
MEANINGS: Final = {
    "status": "always PENDING",
    "orderDate": "today, for every new order",
    "storeId": "five stores; S01 takes 70%",
    "customerId": "60 customers, C001 to C060",
    "orderId": "unique, such as O1088",
    "orderKey": "date and id: 2026-10-08#O1088",
    "amount": "a number from 1 to 200",
}
PARTITION_KEYS: Final = ("status", "orderDate", "storeId", "customerId", "orderId")
SORT_KEYS: Final = {"": "None"} | {name: name for name in MEANINGS}
SUFFIXES: Final = {"": "Off", "random": "Random suffix", "computed": "Computed suffix"}
PROJECTIONS: Final = {"ALL": "All attributes", "KEYS_ONLY": "Keys only"}
BY_CUSTOMER: Final = "A customer's orders"
IN_PERIOD: Final = "A customer's orders in a period"
BY_KEY: Final = "An order whose key is known"
QUERIES: Final[dict[str, Json]] = {
    BY_CUSTOMER: {"given": "customerId", "per_second": 50},
    IN_PERIOD: {"given": "customerId", "range": "orderDate", "per_second": 10},
    "A store's orders": {"given": "storeId", "per_second": 5},
    "An order by its id": {"given": "orderId", "per_second": 30},
    "All orders in one status": {"given": "status", "per_second": 5},
}
_ATTRIBUTES: Final[Json] = {
    "orderId": {"unique": "O{n:04}"},
    "customerId": {"distinct": 60, "format": "C{n:03}"},
    "storeId": {"choices": {"S01": 70, "S02": 10, "S03": 10, "S04": 5, "S05": 5}},
    "status": "PENDING",
    "orderDate": {"time": "day", "days": 90},
    "orderKey": "{orderDate}#{orderId}",
    "amount": {"distinct": 200},
}


@dataclass(frozen=True)
class IndexChoice:
    """An index, which is local if `partition_key` is empty. With several `shards`, its suffix is computed."""

    partition_key: str
    sort_key: str = ""
    projection: str = "ALL"
    shards: int = 1


@dataclass(frozen=True)
class ShopChoice:
    """The user's keys, rate and indexes. `suffix` is a key of `SUFFIXES`; if it is empty, `shards` is ignored."""

    partition_key: str
    sort_key: str = ""
    rate: int = ORDERS_PER_SECOND
    suffix: str = ""
    shards: int = 4
    indexes: tuple[IndexChoice, ...] = ()

    def document(self, name: str = TABLE_NAME) -> Json:
        """Return the design document for a table of this name. Raises ValueError."""
        attributes = dict(_ATTRIBUTES)
        shards = self.shards if self.suffix else 1
        table = _keys(_sharded(attributes, self.partition_key, self.suffix, shards), self.sort_key, "The table")
        for number, index in enumerate(self.indexes, 1):
            indexes = table.setdefault("indexes", {})
            label = f"by_{index.partition_key or index.sort_key}"
            indexes[f"{label}_{number}" if label in indexes else label] = _index(attributes, table, index, number)
        patterns = {"Place an order": {"put": "order", "per_second": self.rate}}
        patterns |= {query: {"read": "order"} | members for query, members in QUERIES.items()}
        if shards > 1:
            # Show what sharding costs a read of one known order. The index "" means the table itself.
            known = dict.fromkeys(filter(None, (self.partition_key, self.sort_key, "orderId")))
            patterns[BY_KEY] = {"read": "order", "given": list(known), "index": "", "per_second": 0}
        return {"tables": {name: table}, "entities": {"order": {"attributes": attributes}}, "patterns": patterns}


def _sharded(attributes: Json, name: str, suffix: str, shards: int) -> str:
    """Add the attributes that give `name` a suffix, and return the key's name."""
    if shards == 1:
        return name
    shard = f"{suffix}{shards}"
    attributes[shard] = {"shards": shards, "stored": False} | ({"of": "orderId"} if suffix == "computed" else {})
    # For example, storeId_random4 = "{storeId}#{random4}".
    attributes[key := f"{name}_{shard}"] = f"{{{name}}}#{{{shard}}}"
    return key


def _keys(partition_key: str, sort_key: str, owner: str) -> dict[str, Any]:
    if partition_key == sort_key:
        raise ValueError(f"{owner} cannot have {sort_key} as both partition key and sort key.")
    return {"partition_key": partition_key} | ({"sort_key": sort_key} if sort_key else {})


def _index(attributes: Json, table: Json, index: IndexChoice, number: int) -> Json:
    """Return the document's entry for an index. A sharded key is added to `attributes`."""
    owner, projection = f"Index {number}", {"projection": index.projection}
    if index.partition_key:
        key = _sharded(attributes, index.partition_key, "computed", index.shards)
        return _keys(key, index.sort_key, owner) | projection
    if "sort_key" not in table or not index.sort_key:
        raise ValueError(f"{owner} is local, so both it and the table need a sort key.")
    return _keys(table["partition_key"], index.sort_key, owner) | projection | {"local": True}
