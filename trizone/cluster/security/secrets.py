"""Encrypts secrets at rest with the cluster's key, which is stored outside all data directories.

Signature Version 4 needs the secrets themselves, so they cannot be hashed. The catalog stores each one encrypted with
AES-256-GCM under the operator's key and bound to its access key. A stolen data directory or catalog reveals none.
Auto-admin and storage nodes never have the key: the command line encrypts, and routers decrypt.

A key file has one key per line, `trizone-key-1 BASE64`. The first key encrypts and all decrypt. To rotate, add a new
key at the top.
"""

import base64
import binascii
import os
import shlex
import stat
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path

import msgspec

from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.text_files import TextError, decode_text
from trizone.cluster.system.files import sync_file

KEY_BYTES = 32
PREFIX = "trizone-key-1"
TOKEN_PREFIX = "TZ1"
_VERSION = b"\x01"
_TAG_BYTES = 4
_NONCE_BYTES = 12
_HEAD_BYTES = 1 + _TAG_BYTES + _NONCE_BYTES


class SecretError(Exception):
    """A key file or an encrypted secret that cannot be used; the text is one plain sentence."""


class Keyring:
    """The cluster's keys, of which the first encrypts.

    An encrypted secret is a version byte, a tag, the nonce and the ciphertext. The tag is not GCM's: it is the start of
    the key's SHA-256, and selects the key that decrypts.
    """

    def __init__(self, keys: Sequence[bytes]) -> None:
        from cryptography.hazmat.primitives.ciphers.aead import AESGCM

        self._ciphers = [(sha256(key).digest()[:_TAG_BYTES], AESGCM(key)) for key in keys]

    def encrypt(self, secret: bytes, about: str, random: RandomSource) -> bytes:
        """Encrypt `secret`. Decryption needs the same associated data, `about`."""
        tag, cipher = self._ciphers[0]
        nonce = random.bytes(_NONCE_BYTES)
        return _VERSION + tag + nonce + cipher.encrypt(nonce, secret, about.encode())

    def decrypt(self, encrypted: bytes, about: str) -> bytes:
        """Decrypt a secret. Raises SecretError."""
        from cryptography.exceptions import InvalidTag

        if len(encrypted) < _HEAD_BYTES or encrypted[:1] != _VERSION:
            raise SecretError("An encrypted secret is damaged.")
        tag, nonce = encrypted[1 : 1 + _TAG_BYTES], encrypted[1 + _TAG_BYTES : _HEAD_BYTES]
        for known, cipher in self._ciphers:
            if known == tag:
                try:
                    return cipher.decrypt(nonce, encrypted[_HEAD_BYTES:], about.encode())
                except InvalidTag:
                    raise SecretError(
                        "An encrypted secret is damaged, or is not of the access key that it stands with."
                    ) from None
        raise SecretError("A secret was encrypted with a key that is not in the key file.")


# --- key files ---


def read_keyring(path: str | Path) -> Keyring:
    """The keys in a file that only its owner, and perhaps its group, may read. Raises SecretError."""
    try:
        with open(path, "rb") as file:
            mode, lines = os.fstat(file.fileno()).st_mode, decode_text(file.read()).splitlines()
    except OSError as error:
        raise SecretError(f"The key file {path} cannot be read: {error.strerror}.") from None
    except TextError as error:
        raise SecretError(f"{path} is not a key file of Trizone: {error}.") from None
    check_private(path, mode)
    keys = [_key(line, path) for line in lines if line.strip() and not line.startswith("#")]
    if not keys:
        raise SecretError(f"The key file {path} has no key.")
    return Keyring(keys)


def check_private(path: str | Path, mode: int) -> None:
    """Raises SecretError if the file is world-readable or world-writable."""
    if stat.S_IMODE(mode) & 0o007:
        command = shlex.join(["chmod", "600", str(path)])
        raise SecretError(f"{path} holds secrets and is open to everybody on this machine: {command}")


def make_key_file(path: Path, random: RandomSource) -> None:
    """Create a file with one new key. Raises SecretError, also if the file exists."""
    line = f"{PREFIX} {base64.b64encode(random.bytes(KEY_BYTES)).decode()}\n"
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        with os.fdopen(descriptor, "w", encoding="ascii") as file:
            file.write(line)
            file.flush()
            sync_file(file.fileno())
    except OSError as error:
        raise SecretError(f"The key file {path} cannot be made: {error.strerror}.") from None


def _key(line: str, path: str | Path) -> bytes:
    prefix, _, text = line.strip().partition(" ")
    try:
        key = base64.b64decode(text, validate=True)
    except binascii.Error:
        key = b""
    if prefix != PREFIX or len(key) != KEY_BYTES:
        raise SecretError(f"{path} is not a key file of Trizone.")
    return key


# --- session tokens ---


class Session(msgspec.Struct, frozen=True, array_like=True):
    """A user's temporary credentials, stored only in their token. `expires` is in seconds since the epoch."""

    user: str
    secret: bytes
    expires: int
    user_created: float = 0.0
    """Tells the user from a later one of the same name. Tokens of version 0.3.0 lack it."""


def session_token(session: Session, access_key: str, keyring: Keyring, random: RandomSource) -> str:
    """The token that goes with the temporary `access_key`."""
    encrypted = keyring.encrypt(msgspec.msgpack.encode(session), f"session {access_key}", random)
    return TOKEN_PREFIX + base64.urlsafe_b64encode(encrypted).decode()


def open_session(token: str, access_key: str, keyring: Keyring) -> Session:
    """Decode a token. Raises SecretError unless this cluster issued it for this access key."""
    try:
        encrypted = base64.urlsafe_b64decode(token.removeprefix(TOKEN_PREFIX))
        return msgspec.msgpack.decode(keyring.decrypt(encrypted, f"session {access_key}"), type=Session)
    except (binascii.Error, ValueError, msgspec.MsgspecError) as error:
        raise SecretError("The session token is none.") from error
