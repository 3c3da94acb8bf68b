"""Completes the CreateTable of a PynamoDB model that names no capacity. Pure.

Projects whose real tables come from a template leave it out, and create tables only in fixtures. moto accepts the null
capacities that PynamoDB then sends, and DynamoDB refuses them.
"""

from __future__ import annotations

from contextlib import suppress
from json import dumps, loads
from typing import Final

WARNING: Final = "tables with null capacities were created on demand. DynamoDB would refuse them; set billing_mode."


def on_demand_if_null(body: bytes | str) -> bytes | None:
    """Return the request rewritten for an on-demand table, or None unless the table or an index has a null capacity."""
    with suppress(ValueError, TypeError, AttributeError):  # the server explains what else is wrong
        table = loads(body)
        table_and_indexes = [table, *table.get("GlobalSecondaryIndexes", ())]
        removed = [each.pop("ProvisionedThroughput", {}) for each in table_and_indexes]
        if any(None in each.values() for each in removed):
            return dumps(table | {"BillingMode": "PAY_PER_REQUEST"}).encode()
    return None
