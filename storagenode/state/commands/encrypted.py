"""Encrypts and decrypts the log entries of a table that is encrypted at rest.

A plain payload begins with the format version 1 and a byte that names its command. An encrypted one has the version 2,
the same command byte, and then an *envelope*: the authenticated ciphertext of the whole plain payload.

The first two bytes are its associated data. A leader encrypts with the last data key of the newest SCHEMA entry before
it in the log. SCHEMA (table definitions), SEAL (splits) and RECOVERED entries hold no items and stay plain.
"""

from typing import Final

from trizone.cluster.encryption.envelope import EnvelopeError, TableCipher
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.state import lineage
from trizone.storagenode.state.changes.stream_jumps import RECOVERED
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys

ENCRYPTED: Final = 2
_STAY_PLAIN: Final = (commands.SCHEMA, lineage.SEAL, RECOVERED)


def encrypt_payload(payload: bytes, cipher: TableCipher) -> bytes:
    """Return the payload to log: encrypted, unless its command stays plain."""
    if payload[1] in _STAY_PLAIN:
        return payload
    prefix = bytes((ENCRYPTED, payload[1]))
    return prefix + cipher.seal(payload, prefix)


def decrypt_payload(payload: bytes, keys: ReplicaKeys) -> bytes:
    """The plain form of any payload. Raises StoreLocked, StoreBroken."""
    if payload[0] != ENCRYPTED:
        return payload
    try:
        return keys.require().open(payload[2:], payload[:2])
    except EnvelopeError as error:
        raise StoreBroken(f"a log entry cannot be decrypted: {error}") from error


def is_encrypted(entry: Entry) -> bool:
    """Whether the entry's payload is in an envelope. Only NORMAL entries hold commands; the rest are Raft's own."""
    return entry.kind == NORMAL and entry.payload[0] == ENCRYPTED


def may_show_items(entry: Entry) -> bool:
    """Whether the entry is one that an encrypted table would have encrypted, and is plain."""
    return entry.kind == NORMAL and entry.payload[0] != ENCRYPTED and entry.payload[1] not in _STAY_PLAIN
