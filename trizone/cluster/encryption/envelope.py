"""The envelope around a table's stored bytes: AES-256-GCM under a subkey of one of the table's data keys.

    format u8 (0xE1) | key number u24 | salt, 8 bytes | nonce, 12 bytes | ciphertext | tag, 16 bytes

To *seal* is to encrypt into this form, and to *open* is to decrypt. The first 12 bytes are the envelope's *head*.

The subkey is HKDF-Expand with SHA-256 of the data key, with a label and the first 12 bytes as its info. Nonces are
random, since positions repeat in replaced log entries and in sibling partitions. NIST SP 800-38D allows 2^32 random
nonces per key, so each cipher draws a salt of its own, and a new one after `USES_MAX` envelopes.
"""

import hmac
import struct
from collections.abc import Generator, Iterable, Mapping
from typing import TYPE_CHECKING, Final

from trizone.cluster.runtime.random_source import RandomSource

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESGCM

KEY_BYTES: Final = 32
OVERHEAD_BYTES: Final = 40
USES_MAX: Final = 1 << 30
SUBKEYS_MAX: Final = 1024
"""Cached subkeys of one cipher. Rows carry one salt for each process that ever wrote some of them."""

_FORMAT: Final = b"\xe1"
_LABEL: Final = b"trizone envelope"
_DAMAGED: Final = "encrypted data is damaged, or was encrypted with another key"
_SALT_BYTES: Final = 8
_NONCE_BYTES: Final = 12
_HEAD_END: Final = 12
_NONCE_END: Final = 24
_HEAD_AND_NONCE: Final = struct.Struct(f"{_HEAD_END}s{_NONCE_BYTES}s")


class EnvelopeError(Exception):
    """An envelope is damaged, belongs to another place, or is of another table's keys. The text holds no data."""


def is_sealed(data: bytes) -> bool:
    """Whether `data` has an envelope's form. Use it only for data whose plain form never begins with 0xE1."""
    return len(data) >= OVERHEAD_BYTES and data[:1] == _FORMAT


class TableCipher:
    """Seals with the highest-numbered of a table's data keys, and opens with any of them. Any thread may use it."""

    def __init__(self, keys: Mapping[int, bytes], random: RandomSource) -> None:
        if not keys or any(len(key) != KEY_BYTES for key in keys.values()):
            raise ValueError(f"a cipher needs at least one data key, each of {KEY_BYTES} bytes")
        from cryptography.exceptions import InvalidTag
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        self._algorithm, self._invalid = AESGCM, (InvalidTag, ValueError)
        self._keys = {_FORMAT + number.to_bytes(3, "little"): key for number, key in sorted(keys.items())}
        self._random_bytes = random.bytes
        self._subkeys: dict[bytes, AESGCM] = {}
        self._draw_salt()

    def seal(self, plain: bytes, associated: bytes) -> bytes:
        """Encrypt `plain`. Opening needs the same `associated` data, which is not stored."""
        if self._uses_left <= 0:
            self._draw_salt()
        self._uses_left -= 1
        head, subkey = self._sealing
        nonce = self._random_bytes(_NONCE_BYTES)
        return head + nonce + subkey.encrypt(nonce, plain, associated)

    def open(self, sealed: bytes, associated: bytes) -> bytes:
        """Decrypt an envelope. Raises EnvelopeError."""
        subkey = self._subkeys.get(sealed[:_HEAD_END]) or self._derive(sealed[:_HEAD_END])
        try:
            return subkey.decrypt(sealed[_HEAD_END:_NONCE_END], sealed[_NONCE_END:], associated)
        except self._invalid:
            raise EnvelopeError(_DAMAGED) from None

    def open_rows(
        self, rows: Iterable[tuple[bytes, bytes]], prefix: bytes, unreadable: bytes
    ) -> Generator[tuple[bytes, bytes]]:
        """As `open` for each (key, envelope), in less time. The associated data is `prefix` and the key.

        `unreadable` stands for the value of a row that cannot be opened.
        """
        head = decrypt = None
        for key, sealed in rows:
            try:
                if decrypt is None or sealed[:_HEAD_END] != head:
                    found = sealed[:_HEAD_END]
                    head, decrypt = found, (self._subkeys.get(found) or self._derive(found)).decrypt
                plain = decrypt(sealed[_HEAD_END:_NONCE_END], sealed[_NONCE_END:], prefix + key)
            except (EnvelopeError, *self._invalid):
                plain = unreadable
            yield key, plain

    def open_page(
        self, rows: Iterable[tuple[bytes, bytes]], low: bytes, high: bytes, header: struct.Struct, size_max: int
    ) -> tuple[bytes, list[bytes], int]:
        """Decrypt a query's page from `rows`, pairs of a key and an envelope, for as long as low <= key < high.

        Each key is its envelope's associated data. All is done in one loop, because queries spend most time here.

        Each plain value is a `header`, whose only field is a size, and a body. The row that brings the sum of the sizes
        to `size_max` is the last. Returns the last key, the bodies and that sum. Raises EnvelopeError.
        """
        split, ciphertext = _HEAD_AND_NONCE.unpack_from, slice(_NONCE_END, None)
        size_in, body = header.unpack_from, slice(header.size, None)
        last_key, bodies, size, known = b"", [], 0, b""
        try:
            for key, sealed in rows:
                if not low <= key < high:
                    break
                head, nonce = split(sealed)
                if head != known:  # always true for the first row, which so sets `decrypt`
                    known, decrypt = head, (self._subkeys.get(head) or self._derive(head)).decrypt
                plain, last_key = decrypt(nonce, sealed[ciphertext], key), key
                bodies.append(plain[body])
                size += size_in(plain)[0]
                if size >= size_max:
                    break
        except (struct.error, *self._invalid):
            raise EnvelopeError(_DAMAGED) from None
        return last_key, bodies, size

    def _draw_salt(self) -> None:
        head = next(reversed(self._keys)) + self._random_bytes(_SALT_BYTES)
        self._sealing = head, self._derive(head)
        self._uses_left = USES_MAX

    def _derive(self, head: bytes) -> AESGCM:
        """Derive and cache the subkey for this head. The HMAC is the first and only block of HKDF-Expand."""
        key = self._keys.get(head[:-_SALT_BYTES])
        if key is None:
            raise EnvelopeError("encrypted data is damaged, or names a data key that its table does not have")
        if len(self._subkeys) >= SUBKEYS_MAX:
            self._subkeys.clear()
        subkey = self._subkeys[head] = self._algorithm(hmac.digest(key, _LABEL + head + b"\x01", "sha256"))
        return subkey
