"""The rows of an encrypted store, and the keys that a replica needs for them. Pure.

A store is encrypted from its first row on, or never. The values of `ENCRYPTED_KINDS` are envelopes whose associated
data is the row's key. It names no partition or replica, because rows move. Row sums cover the plain values.

An *envelope* is an authenticated ciphertext, which a cipher's `seal` makes and `open` decrypts. A row's *kind* is the
first byte of its key. The *row sum* is the store's checksum over its rows. A table's `TableKeys` are a set with an
`id`, to whose `data_keys` each rotation adds one.

The row `layout.ENCRYPTION_KEY` marks such a store. It holds an envelope of the row sum (u128), which would confirm a
guess at an item, and then a CRC-32 and the `KeyRecord` as JSON. So every copy of a store names the keys that open it.
"""

from collections.abc import Callable, Generator, Iterable
from contextlib import closing
from itertools import islice
from typing import Final

import msgspec

from trizone.cluster.encryption.envelope import OVERHEAD_BYTES, EnvelopeError, TableCipher
from trizone.dynamo import codec
from trizone.dynamo.table import Table, TableKeys
from trizone.storagenode.core.store_errors import StoreBroken, StoreLocked
from trizone.storagenode.storage import layout

ENCRYPTED_KINDS: Final = frozenset(layout.ITEM + layout.LOCAL_INDEX + layout.CHANGE + layout.PENDING + layout.TOKEN)
"""The other rows hold only row keys, numbers and the table's definition."""
UNREADABLE: Final = bytes((codec.VERSION,)).ljust(codec.HEADER_SIZE, b"\xff")
"""Stands for a value that does not decrypt. It fails the checksum of every kind, as a damaged plain row does."""

type ItemPage = tuple[bytes, list[bytes], int]
"""The whole key of the last row, the items' JSON, and the sum of their sizes."""

_SUM_BYTES: Final = 16
_RECORD_AT: Final = _SUM_BYTES + OVERHEAD_BYTES


class KeyRecord(msgspec.Struct, frozen=True, array_like=True):
    """A table's keys as of one version of its schema."""

    schema_version: int
    keys: TableKeys


def record_in(row: bytes) -> KeyRecord:
    """The keys that the row `layout.ENCRYPTION_KEY` names. Raises StoreBroken."""
    try:
        return msgspec.json.decode(layout.unchecked(row[_RECORD_AT:]), type=KeyRecord)
    except msgspec.DecodeError as error:
        raise StoreBroken("the row with the store's keys has another form") from error


def _recency(record: KeyRecord) -> tuple[int, int]:
    """Order the records of one set of keys. After a recovery, a higher version may at first have fewer keys."""
    return len(record.keys.data_keys), record.schema_version


class ReplicaKeys:
    """The newest keys that a replica knows from the catalog, its log or its store. All its stores share them.

    `find` gives the cipher of keys that are in memory and not refused. Methods that need one raise StoreLocked.
    """

    def __init__(self, find: Callable[[TableKeys], TableCipher | None] = lambda _: None) -> None:
        self.record: KeyRecord | None = None
        self.cipher: TableCipher | None = None
        self._find = find
        self._encoded = b""

    @property
    def missing(self) -> bool:
        """Whether the table has keys that cannot be used now."""
        return self.cipher is None and self.record is not None

    def learn(self, table: Table) -> None:
        """Take the keys of this definition, if they are newer."""
        if table.encryption is not None:
            self._take(KeyRecord(table.schema_version, table.encryption), replaces_others=False)

    def learn_stored(self, row: bytes) -> None:
        """Take the keys that a store's row names. They replace a different set, since only they can open the store."""
        self._take(record_in(row), replaces_others=True)

    def _take(self, record: KeyRecord, *, replaces_others: bool) -> None:
        """Adopt the first record, a newer one of the same set of keys, or with `replaces_others` another set's."""
        known = self.record
        if known is None or (
            _recency(record) > _recency(known) if record.keys.id == known.keys.id else replaces_others
        ):
            self.record, self._encoded = record, layout.checked(msgspec.json.encode(record))
            self.refresh()

    def refresh(self) -> None:
        """Look up the cipher again, since the key service may have supplied or refused the keys."""
        self.cipher = None if self.record is None else self._find(self.record.keys)

    def require(self) -> TableCipher:
        """The cipher, which opens all that was ever encrypted for the replica."""
        if self.cipher is None:
            raise StoreLocked("the table's keys are not in memory")
        return self.cipher

    def cipher_of(self, keys: TableKeys) -> TableCipher:
        """The cipher that encrypts with the last of `keys`, which may be older than the newest."""
        known = self.record
        is_older = known is not None and keys.id == known.keys.id and len(keys.data_keys) < len(known.keys.data_keys)
        return (self._find(keys) if is_older else None) or self.require()

    def can_rewrite(self, row: bytes | None) -> bool:
        """Return whether a copy with this `layout.ENCRYPTION_KEY` row, if any, would open the rows encrypted now.

        The catalog may bring a new data key before the store's next write names it. Raises StoreBroken.
        """
        if row is None:
            return True
        return self.cipher is not None and self.record is not None and record_in(row).keys == self.record.keys

    # --- rows ---

    def decrypt(self, key: bytes, value: bytes | None) -> bytes | None:
        """The plain value of any row of an encrypted store."""
        if value is None or key[0] not in ENCRYPTED_KINDS:
            return value
        try:
            return (self.cipher or self.require()).open(value, key)
        except EnvelopeError:
            return UNREADABLE

    def decrypt_all(self, rows: Generator[tuple[bytes, bytes]]) -> Generator[tuple[bytes, bytes]]:
        """Yield the rows with their plain values. A scan that has begun keeps its cipher."""
        cipher = self.cipher
        with closing(rows):
            for key, value in rows:
                if key[0] not in ENCRYPTED_KINDS:
                    yield key, value
                    continue
                try:
                    plain = (cipher or self.require()).open(value, key)
                except EnvelopeError:
                    plain = UNREADABLE
                yield key, plain

    def read_page(
        self, rows: Iterable[tuple[bytes, bytes]], low: bytes, high: bytes, rows_max: int, size_max: int
    ) -> ItemPage:
        """Decrypt a page of items, up to either limit. Decrypting authenticates them, so no checksum is verified."""
        try:
            return self.require().open_page(islice(rows, rows_max), low, high, codec.SIZE_IN_HEADER, size_max)
        except EnvelopeError as error:
            raise codec.CorruptItem(str(error)) from None

    def encrypt(self, key: bytes, value: bytes) -> bytes:
        """The stored value of any row of an encrypted store."""
        return (self.cipher or self.require()).seal(value, key) if key[0] in ENCRYPTED_KINDS else value

    def encode_sum(self, value: int) -> bytes:
        """The value of the row `layout.ENCRYPTION_KEY`."""
        return self.require().seal(value.to_bytes(_SUM_BYTES, "little"), layout.ENCRYPTION_KEY) + self._encoded

    def decode_sum(self, row: bytes) -> int:
        """The row sum in that row. Raises StoreBroken."""
        try:
            return int.from_bytes(self.require().open(row[:_RECORD_AT], layout.ENCRYPTION_KEY), "little")
        except EnvelopeError as error:
            raise StoreBroken("the sum of the store's rows is damaged") from error
