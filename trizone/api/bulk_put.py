"""Validates and encodes an item as PutItem would, for imports and copies. Pure."""

import msgspec

from trizone.dynamo.indexes import check_put_size
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import row_key, validate_index_keys, validate_item_key
from trizone.dynamo.table import Table
from trizone.dynamo.values import canonical_item, dump


class BulkWrite(msgspec.Struct):
    """One write of an import or copy: a put of `item` (canonical JSON), or a delete if `item` is empty.

    `key` is the encoded primary key, and `size` the item's size by DynamoDB's rules. A partition applies each
    `operation_id` only once, which makes retries safe. If it is 0, the write gets a random id.
    """

    key: bytes
    item: bytes
    size: int
    operation_id: int = 0


def put_of(table: Table, raw: object) -> BulkWrite:
    """Validate an item in DynamoDB JSON, and return the write that stores it. Raises ApiError as PutItem would."""
    item = canonical_item(raw)
    size = item_size(item)
    validate_item_key(table, item)
    validate_index_keys(table, item)
    check_put_size(table, item, size)
    return BulkWrite(row_key(table.keys, table.attribute_types, item), dump(item), size)
