"""Turns a store's plain rows into those of its file and back: a value is first deflated, and then encrypted. Pure.

`deflated_rows` and `encrypted_rows` define the two steps. All that lies above this layer sees plain rows: checksums,
row sums, sizes and capacity units. Only the file has the stored ones, and a range copy passes deflated ones on.
"""

from collections.abc import Callable, Generator
from contextlib import closing, suppress
from itertools import islice

from trizone.dynamo import codec
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.deflated_rows import (
    deflate,
    inflate,
    inflate_item,
    may_shrink,
    plain_header,
)
from trizone.storagenode.storage.encrypted_rows import UNREADABLE, ItemPage, ReplicaKeys
from trizone.storagenode.storage.formats import read_format
from trizone.storagenode.storage.integrity.checked_reads import Row
from trizone.storagenode.storage.row_sums import verify_row

Rows = Generator[Row]
type Convert = Callable[[list[Row]], list[Row]]
"""Gives some rows another stored form."""


class RowForm:
    """The form of one store's rows at one moment. Any thread may use it.

    `keys` is None unless the store is encrypted; methods that need a missing cipher raise StoreLocked. With `inflates`,
    some of its rows may be deflated. With `deflates`, new ones are.
    """

    __slots__ = ("_deflates", "_inflates", "_keys")

    def __init__(self, keys: ReplicaKeys | None, inflates: bool, deflates: bool = False) -> None:
        self._keys, self._inflates, self._deflates = keys, inflates, deflates

    def stored(self, key: bytes, value: bytes) -> bytes:
        """Return the value to store for a row of any kind."""
        if self._deflates:
            value = deflate(key, value)
        return value if self._keys is None else self._keys.encrypt(key, value)

    def plain(self, key: bytes, stored: bytes | None) -> bytes | None:
        """Return the plain value of a row of any kind. That of a damaged row fails its checksum."""
        value = stored if self._keys is None else self._keys.decrypt(key, stored)
        return inflate(key, value) if self._inflates and value else value

    def summed(self, key: bytes, stored: bytes | None) -> bytes | None:
        """Return as much of the plain value as the row sum covers."""
        value = stored if self._keys is None else self._keys.decrypt(key, stored)
        return plain_header(key, value) if self._inflates and value else value

    def plain_rows(self, rows: Rows) -> Rows:
        """Yield rows of any kinds, in any order, with their plain values."""
        if self._keys is not None:
            rows = self._keys.decrypt_all(rows)
        return _inflated_rows(rows) if self._inflates else rows

    def plain_items(self, rows: Rows, prefix: bytes) -> Rows:
        """Yield items or local index entries, whose keys lack `prefix`, with their plain values."""
        with closing(rows):
            opened = rows if self._keys is None else self._keys.require().open_rows(rows, prefix, UNREADABLE)
            if self._inflates:
                for key, value in opened:
                    yield key, inflate_item(value)
            else:
                yield from opened

    def read_page(self, rows: Rows, low: bytes, high: bytes, rows_max: int, size_max: int) -> ItemPage:
        """Return a verified page of items or local index entries, up to either limit. Raises CorruptItem."""
        if self._keys is not None and not self._inflates:
            return self._keys.read_page(rows, low, high, rows_max, size_max)
        with closing(self.plain_items(rows, b"")) as items:
            return codec.open_page(islice(items, rows_max), size_max)

    def deflated_copy(self, rows: list[Row]) -> list[Row]:
        """Return stored rows with the plain ones deflated, to estimate a copy's size. Their sum stays valid."""
        return [(key, self._deflated_again(key, stored)) for key, stored in rows]

    def _deflated_again(self, key: bytes, stored: bytes) -> bytes:
        """Deflate a stored value. Keep one that is damaged."""
        if key == layout.FORMAT_KEY:
            found = read_format(stored)
            return layout.format_row(found.partition, found.replica, deflated=True)
        value = stored if self._keys is None else self._keys.decrypt(key, stored) or b""
        if may_shrink(key, value):
            with suppress(*DAMAGE):
                verify_row(key, value)
                again = self.stored(key, value)
                if len(again) < len(stored):
                    return again
        return stored


def _inflated_rows(rows: Rows) -> Rows:
    with closing(rows):
        for key, value in rows:
            yield key, inflate(key, value)
