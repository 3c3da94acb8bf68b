"""The rules that only vector indexes have. All checks raise ValidationException.

Texts: as AWS's fidelity tests, its agent toolkit and ExtendDB's records have them. That of duplicates is our own.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any, Final

from trizone.api.tables.table_checks import INVALID
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table

VECTOR_INDEXES_MAX: Final = 5
DIMENSIONS_MAX: Final = 4096
SCHEMA_ELEMENTS_MAX: Final = {"HASH": 1, "INLINE_FILTER": 18}


def schema_names(element: Mapping[str, Any]) -> list[str]:
    """The attributes of a requested index's SearchSchema."""
    return [each["AttributeName"] for each in element.get("SearchSchema") or ()]


def check_space(element: Mapping[str, Any]) -> None:
    """Validate a requested index's Dimensions and SearchSchema."""
    if not 1 <= element["Dimensions"] <= DIMENSIONS_MAX:
        raise validation(f"{INVALID}Number of dimensions must be between 1 and {DIMENSIONS_MAX} inclusive.")
    kinds = Counter(each["SearchSchemaElementType"] for each in element.get("SearchSchema") or ())
    for kind, limit in SCHEMA_ELEMENTS_MAX.items():
        if kinds[kind] > limit:
            raise validation(
                f"{INVALID}Value '{kinds[kind]}' at 'SearchSchema' failed to satisfy constraint: Member must have "
                f"{kind} count less than or equal to {limit}"
            )
    if twice := next((name for name, count in Counter(schema_names(element)).items() if count > 1), None):
        raise validation(f"{INVALID}Duplicate attribute in SearchSchema: {twice}")


def check_definitions(element: Mapping[str, Any], defined: Collection[str]) -> None:
    """The request itself must define every attribute of the SearchSchema, and must not define the vector."""
    if (attribute := element["VectorAttribute"]["AttributeName"]) in defined:
        raise validation(
            f"{INVALID}Conflicting attribute definition for '{attribute}'. An attribute cannot be defined in "
            "AttributeDefinitions when used as a VectorAttribute."
        )
    if any(name not in defined for name in schema_names(element)):
        raise validation(f"{INVALID}One element in SearchSchema is not defined in attribute definitions")


def check_vector_table(table: Table) -> None:
    """What holds for a table with vector indexes, however it was made or changed."""
    if table.vector_indexes and table.billing != "PAY_PER_REQUEST":
        raise validation(f"{INVALID}Vector indexes are only supported for PAY_PER_REQUEST tables")
    if len(table.vector_indexes) > VECTOR_INDEXES_MAX:
        raise validation(f"{INVALID}VectorIndex count exceeds the per-table limit of {VECTOR_INDEXES_MAX}")
    dimensions: dict[str, int] = {}
    for space in (index.vector for index in table.vector_indexes if index.vector):
        if dimensions.setdefault(space.attribute, space.dimensions) != space.dimensions:
            raise validation(
                f"{INVALID}Conflicting attribute definition for '{space.attribute}'. All VectorIndexes on the same "
                "vector attribute must use the same dimensions."
            )
