"""Looks up tables' definitions for the shell, and the names that it completes."""

import math
import time
from collections.abc import Iterable
from collections.abc import Set as AbstractSet
from contextlib import suppress
from typing import Any, Final

from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.errors import ApiError
from trizone.dynamo.values import Item
from trizone.toolkit.client.dynamo_client import DynamoClient

SAMPLE_ITEMS: Final = 50
"""How many items are read to learn a table's attributes."""
ATTRIBUTES_MAX: Final = 1_000
"""How many names are kept for each table."""
ANSWERS_KEPT_S: Final = 1.0
"""How long the statements of a script share a table's keys, and a sample that lacks a name."""


def spec_of(description: dict[str, Any]) -> TableSpec:
    """Convert a TableDescription."""
    return TableSpec.from_request(description | description.get("BillingModeSummary", {}))


class Names:
    """The names of tables, indexes and attributes. What the cluster does not tell at once is left out."""

    def __init__(self, client: DynamoClient) -> None:
        self._client = client
        self._attributes: dict[str, set[str]] = {}
        self._sampled: set[str] = set()
        self._keys: dict[str, tuple[float, list[str]]] = {}  # with the time at which they were asked for
        self._sought: dict[str, tuple[float, AbstractSet[str]]] = {}  # the time and the names of the last `look_for`

    def tables(self) -> list[str]:
        """List the tables."""
        with suppress(ApiError):
            return list(self._client.listed("ListTables", "TableNames", "TableName"))
        return []

    def indexes(self, table: str) -> list[str]:
        """List a table's indexes."""
        spec = self.spec(table)
        return list(spec.indexes) if spec else []

    def attributes(self, table: str) -> list[str]:
        """List a table's key attributes, and then those of a sample and of the results so far."""
        if (spec := self.spec(table)) is None:
            return []
        if table not in self._sampled:
            self._learn_sample(table)
        return list(dict.fromkeys([*spec.key(), *spec.attribute_types, *sorted(self.learned(table))]))

    def recent_keys(self, table: str) -> list[str]:
        """List the key attributes of a table and its indexes, without asking again for each statement of a script."""
        asked_at, keys = self._keys.get(table, (-math.inf, []))
        if time.monotonic() - asked_at > ANSWERS_KEPT_S:
            spec = self.spec(table)
            keys = list(spec.attribute_types) if spec else []
            self._keys[table] = (time.monotonic(), keys)
        return keys

    def learned(self, table: str) -> AbstractSet[str]:
        """Return the attributes of the items that were read so far."""
        return self._attributes.get(table, frozenset())

    def look_for(self, table: str, names: AbstractSet[str]) -> None:
        """Read a sample, unless one was just read for these attributes. It can cost far more than a statement."""
        sampled_at, sought = self._sought.get(table, (-math.inf, frozenset()))
        if not names <= sought or time.monotonic() - sampled_at > ANSWERS_KEPT_S:
            self._learn_sample(table)
            self._sought[table] = (time.monotonic(), names)

    def _learn_sample(self, table: str) -> None:
        """Read a few items, and remember their attributes."""
        self._sampled.add(table)
        with suppress(ApiError):
            page = self._client.call("Scan", TableName=table, Limit=SAMPLE_ITEMS, ConsistentRead=True)
            self.learn(table, page["Items"])

    def learn_item(self, table: str, key: Item) -> None:
        """Read one item, and remember its attributes."""
        with suppress(ApiError):
            found = self._client.call("GetItem", TableName=table, Key=key, ConsistentRead=True)
            self.learn(table, [found.get("Item", {})])

    def learn(self, table: str, items: Iterable[Item]) -> None:
        """Remember the attributes of these items."""
        known = self._attributes.setdefault(table, set())
        for item in items:
            if len(known) < ATTRIBUTES_MAX:
                known.update(item)

    def spec(self, table: str) -> TableSpec | None:
        """Return the table's current definition, or None if it is missing or the user may not describe it."""
        with suppress(ApiError):
            return spec_of(self._client.call("DescribeTable", TableName=table)["Table"])
        return None
