"""A table's record."""

from trizone.cluster.catalog.topology import CatalogTable
from trizone.dynamo.table import KeySchema, Table


def table(id: int, name: str, version: int) -> CatalogTable:  # noqa: A002
    return CatalogTable(Table(id, name, 1, {"pk": "S"}, KeySchema(("pk",)), 0.0), version)
