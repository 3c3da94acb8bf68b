"""Key validation, and the encoding of keys as bytes that sort in Query order.

A table's row key is 16 bytes of hash of the partition key and the encoded sort key. An index's row key is 16 bytes of
hash, each range value in a self-delimiting form, and 16 bytes of hash of the base table's row key. These encodings are
stored: they never change.
"""

from binascii import a2b_base64
from collections.abc import Mapping, Sequence
from functools import lru_cache
from hashlib import blake2b

from trizone.dynamo import number
from trizone.dynamo.errors import ApiError, validation
from trizone.dynamo.item import binary_size, text_size
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Index, KeySchema, ScalarType, Table
from trizone.dynamo.values import AttributeValue, Item, ItemView
from trizone.dynamo.vectors.floats import check_vector

HASH_SIZE = 16
HASH_KEY_SIZE_MAX = 2048
"""Bytes of a partition key's value; of all of them where an index has several."""

RANGE_KEY_SIZE_MAX = 1024
"""Bytes of a sort key's value; of all of them where an index has several."""

RANGE_ATTRIBUTES_MAX = 4
"""Range attributes of a global secondary index."""

_GROUP = 8
_GROUP_FULL = 0xFF
_COUNTS = [bytes((counted,)) for counted in range(_GROUP)]
# The fixed key provides domain separation. Each hash starts as a copy of this one.
_HASH_START = blake2b(digest_size=HASH_SIZE, key=b"trizone partition")
_HASH_LAST = (1 << 8 * HASH_SIZE) - 1

# Each range value may end with one group that is not full.
ROW_KEY_SIZE_MAX = 2 * HASH_SIZE + (RANGE_KEY_SIZE_MAX // _GROUP + RANGE_ATTRIBUTES_MAX) * (_GROUP + 1)
"""Bytes that no row key of a table or index exceeds."""

AFTER_ALL_KEYS = b"\xff" * (ROW_KEY_SIZE_MAX + 1)


# --- hashes ---


def partition_hash(kind: str, content: str) -> bytes:
    """16 bytes of hash of a partition key: its type tag and its canonical content."""
    digest = _HASH_START.copy()
    digest.update(kind.encode() + encode_sort(kind, content))
    return digest.digest()


def index_partition_hash(schema: KeySchema, item: ItemView) -> bytes:
    """16 bytes of hash of all partition key attributes of an index; of one, the same as `partition_hash`."""
    if len(schema.hash) == 1:
        return partition_hash(*kind_and_content(item[schema.hash[0]]))
    digest = _HASH_START.copy()
    for name in schema.hash:
        kind, content = kind_and_content(item[name])
        value = encode_sort(kind, content)
        digest.update(kind.encode() + len(value).to_bytes(4, "big") + value)
    return digest.digest()


def split_hashes(count: int) -> list[tuple[bytes, bytes]]:
    """The space of hashes cut into `count` ranges of equal size: first and last hash of each, both inclusive."""
    starts = [part * (_HASH_LAST + 1) // count for part in range(count)]
    ends = [start - 1 for start in starts[1:]] + [_HASH_LAST]
    return [
        (low.to_bytes(HASH_SIZE, "big"), high.to_bytes(HASH_SIZE, "big"))
        for low, high in zip(starts, ends, strict=True)
    ]


# --- row keys ---


def encode_sort(kind: str, content: str) -> bytes:
    """A sort key's bytes, in the order of its values: UTF-8 of "S", raw "B", `number.encode_ordered` of "N"."""
    if kind == "S":
        return content.encode()
    if kind == "N":
        return number.encode_ordered(content)
    return a2b_base64(content)


def row_key(schema: KeySchema, types: Mapping[str, ScalarType], key: ItemView) -> bytes:
    """The row key of a table's item, or of a Key parameter: `key` must hold valid key attributes, and may hold more."""
    name = schema.hash[0]
    kind: str = types[name]
    hashed = partition_hash(kind, key[name][kind])
    if not schema.range:
        return hashed
    name = schema.range[0]
    kind = types[name]
    return hashed + encode_sort(kind, key[name][kind])


def index_row_key(schema: KeySchema, types: Mapping[str, ScalarType], item: ItemView, base_key: bytes) -> bytes | None:
    """The row key of an item in an index, `base_key` being its row key in the table; None if the index leaves it out.

    An index leaves out items that lack one of its key attributes, and those that were stored before it was made with a
    value that cannot be a key.
    """
    hashes = _contents(schema.hash, types, item, HASH_KEY_SIZE_MAX)
    ranges = _contents(schema.range, types, item, RANGE_KEY_SIZE_MAX) if schema.range else ()
    if hashes is None or ranges is None:
        return None
    key = partition_hash(*hashes[0]) if len(hashes) == 1 else index_partition_hash(schema, item)
    for kind, content in ranges:
        key += encode_range(kind, content)
    return key + base_hash(base_key)


def _contents(
    names: Sequence[str], types: Mapping[str, ScalarType], item: ItemView, limit: int
) -> list[tuple[ScalarType, str]] | None:
    """Type and content of each key attribute; None if one is missing, empty or of another type, or exceed `limit`."""
    found, length = [], 0
    for name in names:
        kind = types[name]
        value = item.get(name)
        content = value.get(kind) if value else None
        if not content:
            return None
        found.append((kind, content))
        length += len(content)
    is_short = 4 * length <= limit  # a character never takes more than four bytes
    return found if is_short or sum([_SIZES[kind](content) for kind, content in found]) <= limit else None


@lru_cache(maxsize=512)  # a change needs it for each index, before and after
def base_hash(base_key: bytes) -> bytes:
    """The suffix of an index row key. It makes rows with equal index keys unique and orders them stably."""
    return blake2b(base_key, digest_size=HASH_SIZE).digest()


def encode_range(kind: str, content: str) -> bytes:
    """The prefix-free encoding of an index's range value, ordered as by `encode_sort`.

    Groups of 8 bytes, the last padded with zeros, each followed by a byte: 0xFF if another group follows, else how many
    of the 8 count.
    """
    value = encode_sort(kind, content)
    full, counted = divmod(len(value), _GROUP)
    if not full:
        return value.ljust(_GROUP, b"\0") + _COUNTS[counted]
    end = full * _GROUP
    groups = [value[at : at + _GROUP] + b"\xff" for at in range(0, end, _GROUP)]
    return b"".join([*groups, value[end:].ljust(_GROUP, b"\0"), _COUNTS[counted]])


def encode_range_prefix(kind: str, content: str) -> bytes:
    """The byte prefix of the encodings of exactly those values that begin with this one."""
    value = encode_sort(kind, content)
    whole = len(value) // _GROUP * _GROUP
    return b"".join(value[at : at + _GROUP] + b"\xff" for at in range(0, whole, _GROUP)) + value[whole:]


def next_key(key: bytes) -> bytes:
    """The least key above `key`."""
    return key + b"\0"


def prefix_end(prefix: bytes) -> bytes:
    """The least key above all that begin with `prefix`; `AFTER_ALL_KEYS` if the prefix is all 0xFF."""
    head = prefix.rstrip(b"\xff")
    return head[:-1] + bytes((head[-1] + 1,)) if head else AFTER_ALL_KEYS


def key_of(table: Table, item: ItemView) -> Item:
    """Just the key attributes of an item of the table."""
    return {name: item[name] for name in table.keys.attributes}


# --- key validation ---


def validate_key(table: Table, key: ItemView, *, in_item: bool = False) -> None:
    """Checks the Key parameter of a call: exactly the key attributes, of the right types and sizes.

    `in_item` allows other attributes beside them. Raises a ValidationException with DynamoDB's text.
    """
    names = table.keys.hash + table.keys.range
    if len(key) != len(names) and not in_item:
        raise wrong_key()
    types = table.attribute_types
    for name in names:
        value = key.get(name)
        content = value.get(types[name]) if value else None
        if not content or len(content) > _LENGTH_SAFE:
            if content is None:
                raise wrong_key()
            _check_content(table, name, content)


def validate_item_key(table: Table, item: ItemView) -> None:
    """Checks the key attributes within an item to be put; raises a ValidationException with DynamoDB's text."""
    types = table.attribute_types
    for name in table.keys.attributes:
        value = item.get(name)
        if value is None:
            raise validation(f"One or more parameter values were invalid: Missing the key {name} in the item")
        content = value.get(types[name])
        if content is None:
            raise validation(
                "One or more parameter values were invalid: "
                f"Type mismatch for key {name} expected: {types[name]} actual: {_kind(value)}"
            )
        if not content or len(content) > _LENGTH_SAFE:
            _check_content(table, name, content)


def validate_index_keys(table: Table, item: ItemView, before: ItemView | None = None) -> None:
    """Checks the key attributes and vectors of the table's indexes within an item that is about to be stored.

    A missing attribute only leaves the item out of the index. For an update, `before` is the old item (empty if there
    was none), and one error message differs. Unchanged attributes are not checked, because they may predate the index
    and be invalid for it. If several indexes fail, the first by name is reported.
    """
    if not (table.local_indexes or table.global_indexes or table.vector_indexes):
        return
    indexes, types = table.indexes, table.attribute_types
    if table.vector_indexes:
        _check_vectors(table.vector_indexes, item, before or {})
    # Fast path: every key attribute that is present has the right type, and is too short to exceed any limit.
    if all(0 < len(item[name].get(kind, "")) <= _LENGTH_SAFE_IN_INDEX for name, kind in types.items() if name in item):
        return
    for index in sorted(indexes, key=lambda index: index.name):
        changed = [
            name
            for name in index.defined_attributes
            if name in item and (before is None or before.get(name) != item[name])
        ]
        for name in changed:
            _check_index_value(index, name, table.attribute_types[name], item[name], updated=before is not None)
        keys = index.keys.attributes
        if not set(changed).isdisjoint(keys) and all(name in item for name in keys):
            _check_sizes(index.keys, item)


def _check_vectors(indexes: Sequence[Index], item: ItemView, before: ItemView) -> None:
    """Validate each indexed vector that has changed."""
    checked: set[str] = set()  # indexes on one attribute have equal dimensions
    for index in sorted(indexes, key=lambda index: index.name):
        assert index.vector is not None
        name = index.vector.attribute
        if name in item and name not in checked and item[name] != before.get(name):
            check_vector(item[name], index.vector, index.name)
            checked.add(name)


def wrong_key() -> ApiError:
    """A Key parameter that does not fit the table."""
    return validation("The provided key element does not match the schema")


def empty_key(name: str, kind: ScalarType, index: str = "") -> ApiError:
    """An empty string or binary for a key attribute of the table, or of the index with this name."""
    if not index:
        return validation(
            f"One or more parameter values are not valid. {_empty_text(kind)} Key: {name}", Reason.EMPTY_KEY
        )
    return validation(
        "One or more parameter values are not valid. A value specified for a secondary index key is not supported. "
        f"{_empty_text(kind)} IndexName: {index}, IndexKey: {name}",
        Reason.EMPTY_KEY,
    )


def hash_key_too_large() -> ApiError:
    """More than `HASH_KEY_SIZE_MAX`. The missing blank is Amazon's."""
    return validation(
        "One or more parameter values were invalid: Size of hashkey has exceeded the maximum size limit of2048 bytes"
    )


def range_key_too_large() -> ApiError:
    """More than `RANGE_KEY_SIZE_MAX`."""
    return validation(
        "One or more parameter values were invalid: "
        "Aggregated size of all range keys has exceeded the size limit of 1024 bytes"
    )


# A shorter content fits into every key, whatever its type and characters.
_LENGTH_SAFE = RANGE_KEY_SIZE_MAX // 4
_LENGTH_SAFE_IN_INDEX = _LENGTH_SAFE // RANGE_ATTRIBUTES_MAX


def _check_content(table: Table, name: str, content: str) -> None:
    """Emptiness and size of one key attribute that has the right type."""
    kind = table.attribute_types[name]
    if not content:
        raise empty_key(name, kind)
    size = _SIZES[kind](content)
    if name in table.keys.hash:
        if size > HASH_KEY_SIZE_MAX:
            raise hash_key_too_large()
    elif size > RANGE_KEY_SIZE_MAX:
        raise range_key_too_large()


def _check_index_value(index: Index, name: str, kind: ScalarType, value: AttributeValue, *, updated: bool) -> None:
    content = value.get(kind)
    if content is None:
        raise validation(
            "One or more parameter values were invalid: Type mismatch for Index Key "
            f"{name} Expected: {kind} Actual: {_kind(value)} IndexName: {index.name}"
        )
    if content or name not in index.keys.attributes:  # a vector index's filter may be empty
        return
    if updated:
        raise validation(
            "One or more parameter values are not valid. The update expression attempted to update a secondary index "
            f"key to a value that is not supported. {_empty_text(kind)}",
            Reason.EMPTY_KEY,
        )
    raise empty_key(name, kind, index.name)


def _empty_text(kind: ScalarType) -> str:
    return f"The AttributeValue for a key attribute cannot contain an empty {_EMPTY[kind]} value."


def _check_sizes(schema: KeySchema, item: ItemView) -> None:
    if _size(item, schema.hash) > HASH_KEY_SIZE_MAX:
        raise hash_key_too_large()
    if _size(item, schema.range) > RANGE_KEY_SIZE_MAX:
        raise range_key_too_large()


_EMPTY = {"S": "string", "B": "binary"}


_SIZES = {"S": text_size, "N": number.size, "B": binary_size}


def _size(item: ItemView, names: Sequence[str]) -> int:
    """Bytes of all these key attributes together."""
    return sum(_SIZES[kind](content) for kind, content in (kind_and_content(item[name]) for name in names))


def kind_and_content(value: AttributeValue) -> tuple[str, str]:
    """A scalar value as the encoders take it."""
    ((kind, content),) = value.items()
    return kind, content


def _kind(value: AttributeValue) -> str:
    (kind,) = value
    return kind
