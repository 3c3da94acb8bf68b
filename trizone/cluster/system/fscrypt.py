"""Has Linux encrypt files, with policies of version 2 (the kernel's Documentation/filesystems/fscrypt.rst).

A folder's *policy* names a key by its *identifier*, a hash. A file inherits the policy of the folder in which it is
created, and keeps it wherever it is linked. Each mounted file system has its own keys, until it is unmounted. A file
whose key it lacks is *locked*: opening it fails with ENOKEY. No call needs privileges. macOS has nothing like this.
"""

import errno
import fcntl
import os
import struct
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import Enum
from pathlib import Path
from typing import Final

KEY_BYTES: Final = 64
LOCKED: Final = 126
"""ENOKEY, which Python names only on Linux."""

# From linux/fscrypt.h, for the architectures that encode ioctls as x86 and ARM do.
_SET_POLICY: Final = 0x800C6613
_GET_POLICY: Final = 0xC0096616
_ADD_KEY: Final = 0xC0506617
_REMOVE_KEY: Final = 0xC0406618
_GET_KEY_STATUS: Final = 0xC080661A
_POLICY: Final = struct.Struct("=BBBB4x16s")
_SPECIFIER: Final = struct.Struct("=I4x16s16x")
_VERSION: Final = 2
_AES_256_XTS: Final = 1
_AES_256_CTS: Final = 4
_PAD_NAMES_TO_32: Final = 3
_BY_IDENTIFIER: Final = 2
_PRESENT: Final = 2
_ADDED_BY_SELF: Final = 1


class FileState(Enum):
    """Whether the kernel encrypts a file."""

    PLAIN = "plain"
    UNLOCKED = "unlocked"
    LOCKED = "locked"


def can_encrypt(folder: str) -> bool:
    """Return whether the file system of an existing folder can encrypt files, as ext4 with the feature `encrypt`."""
    if sys.platform != "linux":
        return False
    try:
        key_of(folder)
    except OSError:
        return False
    return True


def key_of(path: str) -> bytes | None:
    """Return the identifier in the policy of a folder or an unlocked file, or None if it is plain. Raises OSError."""
    request = bytearray(struct.pack("=Q", _POLICY.size) + bytes(_POLICY.size))
    try:
        _control(path, _GET_POLICY, request)
    except OSError as error:
        if error.errno != errno.ENODATA:
            raise
        return None
    return bytes(_POLICY.unpack_from(request, 8)[-1])


def file_state(path: str) -> FileState:
    """Return the state of a regular file on a file system that `can_encrypt`. Raises OSError."""
    try:
        return FileState.PLAIN if key_of(path) is None else FileState.UNLOCKED
    except OSError as error:
        if error.errno == LOCKED:
            return FileState.LOCKED
        if error.errno in (errno.ENOTTY, errno.EOPNOTSUPP):  # another file system is mounted here
            return FileState.PLAIN
        raise


def add_key(folder: str, key: bytes) -> bytes:
    """Give a key to the folder's file system, and return its identifier. Raises OSError (EDQUOT)."""
    request = bytearray(_SPECIFIER.pack(_BY_IDENTIFIER, b"") + struct.pack("=I36x", len(key)) + key)
    _control(folder, _ADD_KEY, request)
    return bytes(_SPECIFIER.unpack_from(request)[1])


def remove_key(folder: str, identifier: bytes) -> None:
    """Withdraw this user's key, which locks its files unless another user has added it too. Raises OSError."""
    _control(folder, _REMOVE_KEY, bytearray(_SPECIFIER.pack(_BY_IDENTIFIER, identifier) + bytes(24)))


def has_added(folder: str, identifier: bytes) -> bool:
    """Return whether this user has given the key to the folder's file system. Raises OSError."""
    request = bytearray(_SPECIFIER.pack(_BY_IDENTIFIER, identifier) + bytes(88))
    _control(folder, _GET_KEY_STATUS, request)
    status, flags = struct.unpack_from("=II", request, _SPECIFIER.size + 24)
    return bool(status == _PRESENT and flags & _ADDED_BY_SELF)


def set_policy(folder: str, identifier: bytes) -> None:
    """Encrypt what will be created in an empty folder, with a key that this user has added. Raises OSError."""
    policy = _POLICY.pack(_VERSION, _AES_256_XTS, _AES_256_CTS, _PAD_NAMES_TO_32, identifier)
    _control(folder, _SET_POLICY, bytearray(policy))


def create_encrypted(encrypted_folder: str, path: str) -> None:
    """Create an empty file at `path` with the policy of a folder on the same file system. Raises OSError.

    The file has no name until it is linked, so a crash leaves either nothing or an encrypted file.
    """
    if sys.platform != "linux":
        raise OSError(errno.EOPNOTSUPP, os.strerror(errno.EOPNOTSUPP))
    with _opened(encrypted_folder, os.O_TMPFILE | os.O_RDWR) as descriptor:
        os.link(f"/proc/self/fd/{descriptor}", path, follow_symlinks=True)


def used_key_quota() -> float:
    """Return the share of this user's quota of kernel keys that is in use, or 0 if that is not known."""
    with suppress(OSError):
        for line in Path("/proc/key-users").read_text(encoding="ascii").splitlines():
            user, _, _, *quotas = line.split()  # such as "1000: 5 5/5 5/200 410/20000", for keys and for bytes
            if user == f"{os.geteuid()}:":
                return max(int(used) / int(limit) for used, limit in (each.split("/") for each in quotas))
    return 0.0


def _control(path: str, command: int, request: bytearray) -> None:
    with _opened(path, os.O_RDONLY) as descriptor:
        fcntl.ioctl(descriptor, command, request)


@contextmanager
def _opened(path: str, flags: int) -> Iterator[int]:
    descriptor = os.open(path, flags | os.O_CLOEXEC, 0o600)
    try:
        yield descriptor
    finally:
        os.close(descriptor)
