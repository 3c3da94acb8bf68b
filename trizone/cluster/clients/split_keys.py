"""Turns the key that an operator names for a split into a row key. Pure.

A *row key* is the hash of the partition key, followed by the encoded sort key. A split divides a partition into a left
and a right child at such a key. `table` may also be the table that holds an index's rows; it then has `index_of` set.
Its keys may have several attributes each, or for a vector index none at all.
"""

from base64 import b64encode
from collections.abc import Mapping, Sequence
from typing import Any

from trizone.dynamo import keys
from trizone.dynamo.errors import validation
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item


def cut_at(table: Table, at: object) -> bytes:
    """The row key at which the right child begins. Raises ApiError.

    `at` is a partition key's value, a list of key values in the schema's order, or a key by attribute name. Sort key
    attributes may be left out. A value is plain or an AttributeValue.
    """
    if not (names := table.keys.attributes):
        raise validation(f"The vector index {table.index_name} has no HASH attribute, so split it without a key")
    if isinstance(at, Mapping):
        # The names must be the first ones of the schema. Otherwise no values count, which fails the check below.
        values: Sequence[object] = [at[name] for name in names[: len(at)]] if set(at) == set(names[: len(at)]) else []
    else:
        values = at if isinstance(at, list | tuple) else [at]
    if not len(table.keys.hash) <= len(values) <= len(names):
        optional = f", and optionally {', '.join(table.keys.range)}" if table.keys.range else ""
        raise validation(f"The key must consist of {', '.join(table.keys.hash)}{optional}")
    types = table.attribute_types
    key = canonical_item({name: _typed(name, types[name], value) for name, value in zip(names, values, strict=False)})
    encode = keys.encode_range if table.index_of else keys.encode_sort
    sort = b"".join(encode(types[name], key[name][types[name]]) for name in table.keys.range if name in key)
    if keys.HASH_SIZE + len(sort) > keys.ROW_KEY_SIZE_MAX:
        raise keys.range_key_too_large()
    return keys.index_partition_hash(table.keys, key) + sort


def _typed(name: str, kind: str, value: object) -> dict[str, Any]:
    """Return the value as an AttributeValue of the type `kind`: S, N or B. Raises ApiError."""
    if isinstance(value, Mapping):
        value = value.get(kind)
    is_scalar = value is not None and not isinstance(value, bool | list | tuple | set | Mapping)
    if not is_scalar or value in ("", b"") or (isinstance(value, bytes) and kind != "B"):
        raise validation(f"The key attribute {name} needs a value of type {kind} that is not empty")
    text = b64encode(value).decode() if isinstance(value, bytes) else str(value)
    if text.encode(errors="replace").decode() != text:
        raise validation(f"The value of the key attribute {name} is not UTF-8")
    return {kind: text}
