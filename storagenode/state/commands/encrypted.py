"""Encrypted log entries: the format version 2, the command's byte, and an envelope of the whole plain payload.

The first two bytes are its associated data. A leader encrypts with the last data key of the newest SCHEMA entry before
it in the log. SCHEMA and SEAL entries hold no items and stay plain.
"""

from __future__ import annotations

from typing import Final

from trizone.cluster.encryption.envelope import EnvelopeError, TableCipher
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.core.store_errors import StoreBroken
from trizone.storagenode.state import lineage
from trizone.storagenode.state.commands import codec as commands
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys

ENCRYPTED: Final = 2
_STAY_PLAIN: Final = (commands.SCHEMA, lineage.SEAL)


def encrypt_payload(payload: bytes, cipher: TableCipher) -> bytes:
    """What the log holds of a payload."""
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
    """Whether the entry's payload is in an envelope."""
    return entry.kind == NORMAL and entry.payload[0] == ENCRYPTED


def may_show_items(entry: Entry) -> bool:
    """Whether the entry is one that an encrypted table would have encrypted, and is plain."""
    return entry.kind == NORMAL and entry.payload[0] != ENCRYPTED and entry.payload[1] not in _STAY_PLAIN
