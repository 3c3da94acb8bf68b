"""The CreateTable request of a design's table."""

from typing import Any

from trizone.dynamo.definition.spec import TableSpec
from trizone.dynamo.table import Table


def table_request(table: Table) -> dict[str, Any]:
    """Return the request for all that a design file sets, except the time to live, which needs a request of its own."""
    return TableSpec(
        table.keys,
        table.attribute_types,
        table.name,
        table.billing,
        table.throughput,
        local_indexes=table.local_indexes,
        global_indexes=table.global_indexes,
        table_class=table.table_class,
    ).request
