"""Validates the vector indexes of CreateTable and UpdateTable requests. All checks raise ValidationException.

An `element` is one index as the request defines it. `index_checks.py` has the rules that all indexes share.

Messages follow AWS's fidelity tests, its agent toolkit and ExtendDB's records. The one for duplicates is our own.
"""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Any, Final

from trizone.api.tables.table_checks import INVALID
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table

VECTOR_INDEXES_MAX: Final = 5
DIMENSIONS_MAX: Final = 4096
NON_KEY_ATTRIBUTES_MAX: Final = 19
SCHEMA_ELEMENTS_MAX: Final = {"HASH": 1, "INLINE_FILTER": 18}


def schema_names(element: Mapping[str, Any]) -> list[str]:
    """Return the attributes of a requested index's SearchSchema."""
    return [each["AttributeName"] for each in element.get("SearchSchema") or ()]


def check_space(element: Mapping[str, Any]) -> None:
    """Validate a requested index's Dimensions, SearchSchema and number of NonKeyAttributes."""
    if not 1 <= element["Dimensions"] <= DIMENSIONS_MAX:
        raise validation(f"{INVALID}Number of dimensions must be between 1 and {DIMENSIONS_MAX} inclusive.")
    if len(element["Projection"].get("NonKeyAttributes") or ()) > NON_KEY_ATTRIBUTES_MAX:
        raise validation(f"{INVALID}A vector index can have at most {NON_KEY_ATTRIBUTES_MAX} NonKeyAttributes")
    kinds = Counter(each["SearchSchemaElementType"] for each in element.get("SearchSchema") or ())
    for kind, limit in SCHEMA_ELEMENTS_MAX.items():
        if kinds[kind] > limit:
            raise validation(
                f"{INVALID}Value '{kinds[kind]}' at 'SearchSchema' failed to satisfy constraint: Member must have "
                f"{kind} count less than or equal to {limit}"
            )
    name_counts = Counter(schema_names(element))
    twice = next((name for name, count in name_counts.items() if count > 1), None)
    if twice:
        raise validation(f"{INVALID}Duplicate attribute in SearchSchema: {twice}")


def check_definitions(element: Mapping[str, Any], defined: Collection[str]) -> None:
    """Check that the request's own AttributeDefinitions (`defined`) cover the SearchSchema, but not the vector."""
    attribute = element["VectorAttribute"]["AttributeName"]
    if attribute in defined:
        raise validation(
            f"{INVALID}Conflicting attribute definition for '{attribute}'. An attribute cannot be defined in "
            "AttributeDefinitions when used as a VectorAttribute."
        )
    if any(name not in defined for name in schema_names(element)):
        raise validation(f"{INVALID}One element in SearchSchema is not defined in attribute definitions")


def check_vector_table(table: Table) -> None:
    """Check the billing mode of a new or changed table with vector indexes, and their number and dimensions."""
    if table.vector_indexes and table.billing != "PAY_PER_REQUEST":
        raise validation(f"{INVALID}Vector indexes are only supported for PAY_PER_REQUEST tables")
    if len(table.vector_indexes) > VECTOR_INDEXES_MAX:
        raise validation(f"{INVALID}VectorIndex count exceeds the per-table limit of {VECTOR_INDEXES_MAX}")
    dimensions: dict[str, int] = {}
    spaces = [index.vector for index in table.vector_indexes if index.vector]
    for space in spaces:
        if dimensions.setdefault(space.attribute, space.dimensions) != space.dimensions:
            raise validation(
                f"{INVALID}Conflicting attribute definition for '{space.attribute}'. All VectorIndexes on the same "
                "vector attribute must use the same dimensions."
            )
