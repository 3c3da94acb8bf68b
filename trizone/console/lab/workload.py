"""The inputs of the calculator, its presets, and the design document that stands for them.

The design lab's cost calculator has no arithmetic of its own. It expresses its form as a *design document*, the parsed
form of a file for `trizone design`: a table, synthetic items (`entities`), and requests with their rates (`patterns`).
In a read pattern, `given` lists the attributes that the caller knows, and the index "" is the table.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from trizone.console.lab.inputs import NumberInput
from trizone.console.model.actions import Json
from trizone.data_tools.design.costs import GB, Prices
from trizone.dynamo.item import ITEM_SIZE_MAX, item_size

KB: Final = 1_024
READ_BYTES_MAX: Final = 4 << 20
DATE_LENGTH_MAX: Final = 40
READ: Final = "read"
WRITE: Final = "write"
NUMBERS: Final = {
    "reads": NumberInput("Peak reads a second", 0, 1e8),
    "writes": NumberInput("Peak writes a second", 0, 1e8),
    "item_kb": NumberInput("Item size in KB", 0.1, ITEM_SIZE_MAX / KB),
    "average_percent": NumberInput("Average use, % of peak", 0.1, 100),
    "items_per_read": NumberInput("Items in one read", 1, 1_000, is_whole=True),
    "indexes": NumberInput("Global indexes", 0, 20, is_whole=True),
    "index_percent": NumberInput("% of reads on indexes", 0, 100),
    "storage_gb": NumberInput("Items stored, in GB", 0, 1e7),
    "regions": NumberInput("Regions", 1, 40, is_whole=True),
    "backup_gb": NumberInput("Backups kept, in GB", 0, 1e9),
    "restore_gb": NumberInput("GB restored a month", 0, 1e9),
    "stream_reads": NumberInput("Stream reads a month", 0, 1e13),
}
CONSISTENCIES: Final = {"eventual": "Eventual", "strong": "Strong", "transaction": "Transactional"}
WRITE_TYPES: Final = {
    "put": "Put",
    "transaction": "Put in a transaction",
    "sparse": "Put without index keys",
    "update": "Update",
    "move": "Update an index key",
    "delete": "Delete",
}
TABLE_CLASSES: Final = {"standard": "Standard", "infrequent": "Standard-IA"}
_CLASS_PRICES: Final = {
    "million_writes": "Million writes",
    "million_reads": "Million reads",
    "write_unit_hour": "Write unit-hour",
    "read_unit_hour": "Read unit-hour",
    "gb_month": "GB-month",
}
PRICES: Final = {
    name: NumberInput(label, 0, 1e6)
    for name, label in {
        **_CLASS_PRICES,
        **{f"ia_{name}": f"{label}, IA" for name, label in _CLASS_PRICES.items()},
        "recovery_gb_month": "Recovery GB-month",
        "backup_gb_month": "Backup GB-month",
        "restore_gb": "Restored GB",
        "million_stream_reads": "Million stream reads",
    }.items()
}


@dataclass(frozen=True)
class CostInputs:
    """A table's traffic and storage. `prices` has only the members of `Prices` that the user has changed."""

    reads: float = 0
    writes: float = 0
    item_kb: float = 1
    average_percent: float = 100
    items_per_read: int = 1
    consistency: str = "eventual"
    write_type: str = "put"
    indexes: int = 0
    projection: str = "ALL"
    index_percent: float = 0
    storage_gb: float = 0
    table_class: str = "standard"
    regions: int = 1
    backup_gb: float = 0
    restore_gb: float = 0
    stream_reads: float = 0
    recovery: bool = False
    free_tier: bool = False
    prices: tuple[tuple[str, float | str], ...] = ()

    @property
    def item_bytes(self) -> int:
        """The size of each item."""
        return round(self.item_kb * KB)

    def document(self) -> Json:
        """Return the design document, whose items have exactly the chosen size. Raises ValueError."""
        self._check()
        # Index N has the partition key kN. All items share the key value "a", so that one Query reads them all.
        keys = {f"index{number}": f"k{number}" for number in range(1, self.indexes + 1)}
        held = {} if self.write_type == "sparse" else dict.fromkeys(keys.values(), "a")
        items = [self._item({"PK": "a", "SK": f"{number:04}"} | held) for number in range(self.items_per_read)]
        indexes = {name: {"partition_key": key, "projection": self.projection} for name, key in keys.items()}
        table = {"partition_key": "PK", "sort_key": "SK", "types": dict.fromkeys(keys.values(), "S")}
        return {
            "utilization": self.average_percent / 100,
            "tables": {"table": table | {"indexes": indexes, "infrequent_access": self.table_class == "infrequent"}},
            "entities": {"item": {"items": items, "count": max(1, round(self.storage_gb * GB / self.item_bytes))}},
            "patterns": {WRITE: self._write()} | self._reads(keys),
            "prices": dict(self.prices),
        }

    def _check(self) -> None:
        if self.item_bytes * self.items_per_read > READ_BYTES_MAX:
            raise ValueError(f"One read may cover {READ_BYTES_MAX >> 20} MB here: enter fewer or smaller items.")
        if self.consistency == "transaction" and self.items_per_read > 1:
            raise ValueError("A transaction pays for each item by itself: enter 1 item, and count each as a read.")
        if not self.indexes and (self.write_type == "move" or self.index_percent):
            raise ValueError("To read an index or to update its key, enter at least 1 global index.")
        if self.index_percent and self.consistency != "eventual":
            raise ValueError("A global index has only eventually consistent reads: choose Eventual, or enter 0%.")
        if self.index_percent and self.write_type == "sparse":
            raise ValueError("Items without index keys are in no index: enter 0% of reads on indexes.")

    def _item(self, keys: dict[str, str]) -> dict[str, str]:
        """Return an item with these keys, padded to `item_bytes`."""
        taken = item_size({name: {"S": value} for name, value in (keys | {"data": ""}).items()})
        return keys | {"data": "x" * (self.item_bytes - taken)}

    def _write(self) -> Json:
        kinds: dict[str, Json] = {
            "transaction": {"put": "item", "transaction": True},
            "update": {"update": "item", "set": ["data"]},
            "move": {"update": "item", "set": {"k1": "b"}},
            "delete": {"delete": "item"},
        }
        return kinds.get(self.write_type, {"put": "item"}) | {"per_second": self.writes}

    def _reads(self, keys: dict[str, str]) -> Json:
        """Return the read patterns. The indexes share their reads equally, and are asked only for what they hold."""
        share = self.index_percent / 100
        own = {"read": "item", "index": "", "given": ["PK"] if self.items_per_read > 1 else ["PK", "SK"]}
        mode = {"consistent": self.consistency == "strong", "transaction": self.consistency == "transaction"}
        reads = {READ: own | mode | {"per_second": self.reads * (1 - share)}}
        for name, key in keys.items() if share else ():
            rate = self.reads * share / len(keys)
            reads[name] = {"read": "item", "index": name, "given": key, "attributes": [key], "per_second": rate}
        return reads


PRESETS: Final = {
    "The food shop": CostInputs(writes=1_500),
    "The shop with three indexes": CostInputs(reads=100, writes=1_500, indexes=3, index_percent=15),
    "A side project": CostInputs(reads=20, writes=5, average_percent=5, storage_gb=2, free_tier=True),
    # The positional values are reads, writes, item_kb and average_percent.
    "A product catalogue": CostInputs(5_000, 20, 7, 40, indexes=1, index_percent=5, storage_gb=50, recovery=True),
    "Sessions in three regions": CostInputs(2_000, 500, 2, 25, consistency="strong", storage_gb=20, regions=3),
    "An archive of events": CostInputs(5, 100, 0.5, 60, items_per_read=50, storage_gb=5_000, table_class="infrequent"),
}


def inputs_of(fields: Mapping[str, Any], prices: Mapping[str, str]) -> CostInputs:
    """Parse the form's values, which are named after the members of `CostInputs` and `Prices`. Raises ValueError."""
    numbers = {name: each.parse(fields[name]) for name, each in NUMBERS.items()}
    whole = {name: int(numbers[name]) for name, each in NUMBERS.items() if each.is_whole}
    given: dict[str, float | str] = {name: each.parse(prices[name]) for name, each in PRICES.items()}
    given["date"] = date = prices["date"].strip()
    if not 0 < len(date) <= DATE_LENGTH_MAX:
        raise ValueError(f"Date of the prices: enter 1 to {DATE_LENGTH_MAX} characters.")
    changed = tuple((name, value) for name, value in given.items() if value != getattr(Prices(), name))
    return replace(CostInputs(**{**fields, **numbers, **whole}), prices=changed)
