"""Secondary indexes: which entry an item has in an index, and how large it is.

A *row key* is the encoded key under which a table or index stores a row. Sizes are bytes as DynamoDB counts them.
"""

import msgspec

from trizone.dynamo.item import ITEM_SIZE_MAX, item_size, item_too_large, text_size, value_size
from trizone.dynamo.keys import base_hash, index_row_key
from trizone.dynamo.table import Index, Table
from trizone.dynamo.values import ItemView, dump
from trizone.dynamo.vectors.floats import FLOAT_SIZE, vector_in
from trizone.dynamo.vectors.rows import row_body


class IndexEntry(msgspec.Struct, frozen=True):
    """An item as an index holds it."""

    key: bytes
    """Its row key in the index (`keys.index_row_key`)."""
    body: bytes
    """Canonical JSON of the projected attributes, or a vector index's `row_body`."""
    size: int
    """The size of the projected attributes, in DynamoDB's bytes."""


class IndexProjection:
    """Projects a table's items into the entries of one index."""

    def __init__(self, table: Table, index: Index) -> None:
        self.index = index
        self._types = table.attribute_types
        self._names = projected_names(table, index)

    def entry(self, base_key: bytes, item: ItemView, body: bytes, size: int) -> IndexEntry | None:
        """The entry of the item with row key `base_key`, None if the index leaves it out.

        `body` and `size` are the whole item's canonical JSON and size.
        """
        key = index_row_key(self.index.keys, self._types, item, base_key)
        if key is None:
            return None
        # The index projects all attributes, so the item's own JSON serves.
        if self._names is None:
            return IndexEntry(key, body, size)
        part = {name: item[name] for name in self._names if name in item}
        return IndexEntry(key, dump(part), item_size(part))

    def stored_entry(self, base_key: bytes, item: ItemView, body: bytes, size: int) -> IndexEntry | None:
        """The entry that the index may hold for the item, and that a change of the item must replace or delete."""
        return self.entry(base_key, item, body, size)


class VectorProjection(IndexProjection):
    """Projects items into a vector index.

    It leaves out those with a missing or unsuitable vector, and those with a search attribute of the wrong type.
    """

    def entry(self, base_key: bytes, item: ItemView, body: bytes, size: int) -> IndexEntry | None:
        """As `IndexProjection.entry`."""
        if any(name in item and self._types[name] not in item[name] for name in self.index.defined_attributes):
            return None
        return self.stored_entry(base_key, item, body, size)

    def stored_entry(self, base_key: bytes, item: ItemView, body: bytes, size: int) -> IndexEntry | None:  # noqa: ARG002
        """As `entry`, whatever the types of the filter attributes. Release 0.7.0 has indexed such items too."""
        keys, space, names = self.index.keys, self.index.vector, self._names
        assert space is not None
        # Without a partition key, a row's key is only the hash of the item's row key.
        key = index_row_key(keys, self._types, item, base_key) if keys.hash else base_hash(base_key)
        if key is None or (vector := vector_in(item.get(space.attribute), space)) is None:
            return None
        others = {name: item[name] for name in item if name != space.attribute and (names is None or name in names)}
        size = len(vector) + text_size(space.attribute) + item_size(others)
        return IndexEntry(key, row_body(space, vector, others), size)


def projection_of(table: Table, index: Index) -> IndexProjection:
    """The projection for the index's kind."""
    return (IndexProjection if index.vector is None else VectorProjection)(table, index)


def projected_names(table: Table, index: Index) -> frozenset[str] | None:
    """The attributes that the index holds: the table's and its own keys, and what it includes. None: all."""
    if index.projection == "ALL":
        return None
    included = index.non_key_attributes if index.projection == "INCLUDE" else ()
    return frozenset((*table.keys.attributes, *index.defined_attributes, *included))


def charged_size(table: Table, item: ItemView, size: int) -> int:
    """The bytes for which the table charges to read or write an item of `size`. An indexed vector counts as floats."""
    # A set, so that a vector with several indexes is adjusted once.
    for name, dimensions in {
        (each.vector.attribute, each.vector.dimensions) for each in table.vector_indexes if each.vector
    }:
        if len(item.get(name, {}).get("L", ())) == dimensions:
            size += FLOAT_SIZE * dimensions - value_size(item[name])
    return size


def check_put_size(table: Table, item: ItemView, size: int) -> None:
    """Raises ValidationException if an item of `size` bytes plus its local index entries exceeds the size limit. Its
    index keys must already be validated.
    """
    if table.local_indexes:
        size += local_entries_size(table, item, size)
    if size > ITEM_SIZE_MAX:
        raise item_too_large()


def local_entries_size(table: Table, item: ItemView, size: int) -> int:
    """DynamoDB's bytes of the entries that an item of `size` bytes, with valid index keys, has in the local indexes."""
    total = 0
    for index in table.local_indexes:
        if all(name in item for name in index.keys.range):
            names = projected_names(table, index)
            total += size if names is None else item_size({name: item[name] for name in names if name in item})
    return total
