"""Compares a restored table with what clients sent and what was acknowledged. Tests of real processes use it too."""

from collections import defaultdict
from dataclasses import dataclass
from itertools import count
from math import inf

BOUND_S = 0.002
"""With equal clocks, a restore has every write that was acknowledged this long before its time."""


def table_request(name):
    return {
        "TableName": name,
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "BillingMode": "PAY_PER_REQUEST",
    }


def recovery_request(name, enabled=True, **more):
    return {"TableName": name, "PointInTimeRecoverySpecification": {"PointInTimeRecoveryEnabled": enabled, **more}}


@dataclass
class Write:
    """A put of a unique version, or a delete. One that was never acknowledged may take effect at any later time."""

    version: str | None
    sent: float
    acknowledged: float = inf


class WriteHistory:
    def __init__(self):
        self.writes = defaultdict(lambda: [Write(None, -inf, -inf)])
        self._versions = count()

    def begin(self, table, key, now, *, deletes):
        """Record a write. Returns it with its operation and request."""
        write, item = Write(None if deletes else str(next(self._versions)), now), {"id": {"S": key}}
        self.writes[key].append(write)
        if deletes:
            return write, "DeleteItem", {"TableName": table, "Key": item}
        return write, "PutItem", {"TableName": table, "Item": {**item, "version": {"N": write.version}}}

    def differences(self, items, first, last):
        """The items that were in this state at no time between `first` and `last`."""
        found = {item["id"]["S"]: item["version"]["N"] for item in items}
        wrong = []
        for key in sorted({*found, *self.writes}):
            writes = self.writes[key]
            newest = max(write.sent for write in writes if write.acknowledged < first)
            allowed = [write.version for write in writes if write.sent <= last and write.acknowledged >= newest]
            if found.get(key) not in allowed:
                wrong.append(f"at {last:.3f} the item {key} is restored as {found.get(key)}, and was one of {allowed}")
        return wrong
