"""Checks a PartiQL statement against its table's schema, whether it runs alone, in a batch or in a transaction.

All checks raise ApiError. A condition refers to each value by its *slot*, an index into the request's `values`.
"""

from collections.abc import Sequence
from itertools import product

from trizone.api.partiql.key_reads import key_reads
from trizone.api.partiql.planning import conjunction_of, equated, item_key
from trizone.api.partiql.statements import Select
from trizone.dynamo.errors import validation
from trizone.dynamo.expressions import tree
from trizone.dynamo.expressions.key_rules import SCALARS
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.values import AttributeValue, Item


def check_select(select: Select, table: Table) -> None:
    """Refuse a SELECT from an index with a multi-attribute key, and then one with an invalid projection."""
    for index in table.global_indexes:
        if index.name == select.source.index and max(len(index.keys.hash), len(index.keys.range)) > 1:
            raise validation(
                "PartiQL statements cannot be executed on tables with multi-attribute HASH keys or multi-attribute "
                "RANGE keys."
            )
    if select.projection_fault:
        raise validation(select.projection_fault)


def check_key_types(key: Item, table: Table) -> None:
    """Check that the values that a WHERE clause gives to key attributes have the types of those attributes."""
    for name, value in key.items():
        if table.attribute_types[name] not in value:  # a value's only key is its type, as in {"S": "a"}
            raise validation(f"Key attribute's data type should match its data type in table's schema: Key {name}")


def mistyped_key(key_condition: tree.Condition, values: Sequence[AttributeValue], table: Table) -> Item:
    """Return the first key attribute that the condition compares with a value of another type, with that value."""
    for node in tree.parts_of(key_condition, tree.And):
        (name,) = tree.attributes_of(node)
        for leaf in tree.leaves_of(node):
            if isinstance(leaf, tree.Value) and table.attribute_types[name] not in values[leaf.slot]:
                return {name: values[leaf.slot]}
    return {}


def check_condition_types(key_condition: tree.Condition, values: Sequence[AttributeValue], table: Table) -> None:
    """Check the types of all values in a key condition."""
    check_key_types(mistyped_key(key_condition, values, table), table)


def check_key_paths(where: tree.Condition | None, keys: KeySchema) -> None:
    """Refuse a path into a key attribute, such as `pk.a`."""
    for leaf in reversed(tree.leaves_of(where)):
        if isinstance(leaf, tree.Path) and len(leaf.steps) > 1 and leaf.steps[0] in keys.attributes:
            raise validation(f"{SCALARS}Key {leaf.steps[0]}")


def check_one_value_per_key(where: tree.Condition | None, values: Sequence[AttributeValue], keys: KeySchema) -> None:
    """Refuse the WHERE clause of an UPDATE or DELETE that gives a key attribute two different values."""
    key: Item = {}
    for node, name in product(tree.parts_of(where, tree.And), keys.attributes):
        value = equated(node, name)
        if value is None:
            continue
        first_value = key.setdefault(name, values[value.slot])
        if first_value != values[value.slot]:
            raise validation(
                f"Multiple conditions on same key {name}. Only single item Update/Insert/Delete are supported"
            )


def selected_key(select: Select, values: Sequence[AttributeValue], keys: KeySchema) -> Item | None:
    """Return the key if the SELECT makes one read of one item, without a filter. An IN list of one value will do."""
    reads = key_reads(select.where, values, keys)
    if len(reads) != 1 or reads[0].has_filter:
        return None
    key_conditions = [each for each in (reads[0].partition, reads[0].sort) if each]
    found = item_key(conjunction_of(key_conditions), values, keys)
    return None if found is None else found[0]  # `found` is the key and the remaining condition
