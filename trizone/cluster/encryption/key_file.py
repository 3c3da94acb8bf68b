"""The file with the master keys of encryption at rest, and the key service that reads it.

The file stands in for AWS KMS. A master key *wraps*, that is encrypts, the data keys that encrypt a table's rows.

It is TOML: `format`, a `checksum` of all ids and versions, and one `[[keys]]` table for each `MasterKey`, with versions
in base64. Keys and versions are only ever added. A wrapped data key has the format of `security.secrets`.
"""

import base64
import fcntl
import os
import re
import stat
import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from hashlib import sha256
from pathlib import Path
from typing import Annotated, Final, Literal

import msgspec

from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError, no_such_key
from trizone.cluster.encryption.key_states import DISABLED, uuid_text
from trizone.cluster.runtime.file_kinds import exists
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.runtime.text_files import TextError, parse_toml
from trizone.cluster.security.secrets import KEY_BYTES, Keyring, SecretError, check_private
from trizone.cluster.settings import DEFAULT_ACCOUNT_ID, Settings, SettingsError
from trizone.cluster.system.files import sync_directory, sync_file

DEFAULT: Final = "default"
NAME: Final = r"^[a-zA-Z0-9/_-]{1,250}\Z"  # as the name of an alias in KMS
FILE_BYTES_MAX: Final = 4 << 20
LOSS: Final = "The encrypted tables and their backups cannot be read without it"
_HEAD: Final = f"# Trizone's encryption keys. Keep a copy, and change them only with `trizone key`.\n# {LOSS}.\n"


class KeyFileError(SettingsError):
    """The key file cannot be used or changed; the text says what to do."""


class MasterKey(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A key of the file. The last of its `versions` wraps, and all unwrap."""

    id: Annotated[str, msgspec.Meta(pattern=r"^[0-9a-f-]{36}\Z")]
    name: Annotated[str, msgspec.Meta(pattern=NAME)]
    enabled: bool
    versions: Annotated[
        tuple[Annotated[bytes, msgspec.Meta(min_length=KEY_BYTES, max_length=KEY_BYTES)], ...],
        msgspec.Meta(min_length=1),
    ]


type MasterKeys = tuple[MasterKey, ...]


class _KeyFile(msgspec.Struct, forbid_unknown_fields=True):
    format: Literal[1]
    checksum: str
    keys: Annotated[MasterKeys, msgspec.Meta(min_length=1)]


def new_key(name: str, random: RandomSource) -> MasterKey:
    """A key with one version. Raises KeyFileError."""
    if not re.match(NAME, name) or name.startswith(("aws/", "alias/", "key/")):
        raise KeyFileError(
            f"{name!r} cannot name a key: use up to 250 letters, digits and / _ -, and no prefix aws/, alias/ or key/."
        )
    return MasterKey(uuid_text(random.bytes(16), 4), name, True, (random.bytes(KEY_BYTES),))


def find_key(keys: MasterKeys, reference: str) -> MasterKey | None:
    """The key with this id, name, alias or ARN."""
    name = reference.rpartition(":")[2].removeprefix("key/").removeprefix("alias/")
    return next((key for key in keys if name in (key.id, key.name)), None)


def read_keys(path: Path) -> MasterKeys:
    """The keys in a file that only its owner, and perhaps its group, may read. Raises KeyFileError."""
    try:
        if not stat.S_ISREG(mode := path.stat().st_mode):
            raise KeyFileError(f"The encryption key file {path} is not a file.")
        with path.open("rb") as file:
            found = msgspec.convert(parse_toml(file.read(FILE_BYTES_MAX)), _KeyFile)
        check_private(path, mode)
    except OSError as error:
        raise KeyFileError(f"The encryption key file {path} cannot be read: {error.strerror}. {LOSS}.") from None
    except (TextError, msgspec.ValidationError) as error:
        reason = str(error).replace("$.", "")  # neither error quotes a key
        raise KeyFileError(f"{path} is damaged, or is no encryption key file of Trizone: {reason}.") from None
    except SecretError as error:
        raise KeyFileError(str(error)) from None
    if found.checksum != _checksum(found.keys):
        raise KeyFileError(f"The encryption key file {path} is damaged or incomplete: restore it from its copy.")
    return found.keys


def create_key_file(path: Path, random: RandomSource) -> None:
    """Create the file with a default key, unless it exists. Raises KeyFileError."""
    with _locked(path, create=True) as target:
        if not os.path.lexists(path):
            _write(target, (new_key(DEFAULT, random),))


def change_keys(path: Path, change: Callable[[MasterKeys], MasterKeys]) -> MasterKeys:
    """Replace the file atomically, one writer at a time. Raises KeyFileError, and then the file is as it was."""
    read_keys(path)  # reports an unusable file before the lock is tried
    with _locked(path) as target:
        keys = change(read_keys(target))
        _write(target, keys)
    return keys


@contextmanager
def _locked(path: Path, *, create: bool = False) -> Iterator[Path]:
    """Lock the file's folder against other writers, and yield the file's path with symbolic links resolved."""
    try:
        target = Path(os.path.realpath(path))
        if create:
            target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            for folder in target.parents[1:3]:  # makes the names of up to two new folders durable
                with suppress(PermissionError):
                    sync_directory(folder)
        descriptor = os.open(target.parent, os.O_RDONLY | os.O_CLOEXEC)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            yield target
        finally:
            os.close(descriptor)
    except OSError as error:
        raise KeyFileError(f"The encryption key file {path} cannot be written: {error.strerror}.") from None


def _write(path: Path, keys: MasterKeys) -> None:
    text = f'{_HEAD}format = 1\nchecksum = "{_checksum(keys)}"\n'
    for key in keys:
        versions = "".join(f'    "{base64.b64encode(version).decode()}",\n' for version in key.versions)
        text += f'\n[[keys]]\nid = "{key.id}"\nname = "{key.name}"\nenabled = {str(key.enabled).lower()}\n'
        text += f"versions = [\n{versions}]\n"
    if len(text) > FILE_BYTES_MAX:
        raise KeyFileError(f"The encryption key file {path} is full: it may have {FILE_BYTES_MAX >> 20} MiB.")
    descriptor, temporary = tempfile.mkstemp(prefix=f".{path.name}.", dir=path.parent)
    try:
        with os.fdopen(descriptor, "w", encoding="ascii") as file:
            if exists(path):  # the services may read it as another user or group
                before = path.stat()
                os.fchown(descriptor, before.st_uid, before.st_gid)
                os.fchmod(descriptor, stat.S_IMODE(before.st_mode))
            file.write(text)
            file.flush()
            sync_file(descriptor)
        os.replace(temporary, path)
    finally:
        Path(temporary).unlink(missing_ok=True)
    sync_directory(path.parent)


def _checksum(keys: MasterKeys) -> str:
    return sha256(b"".join(key.id.encode() + b"".join(key.versions) for key in keys)).hexdigest()[:16]


class KeyFileService:
    """The `KeyService` of `encryption_key_file`, which it reads again after a change. Its first key is the default.

    A file that lacks a table's key is a wrong or outdated copy. That raises KeyUnreachableError, as an outage does.
    Only a disabled key raises KeyRefusedError for a table that uses it.
    """

    def __init__(self, settings: Settings, random: RandomSource) -> None:
        """Read the key file. Raises KeyFileError."""
        self._path, self._random = Path(settings.encryption_key_file), random
        self._default_prefix = f"arn:aws:kms:{settings.region}:{DEFAULT_ACCOUNT_ID}"
        self._keys = read_keys(self._path)
        self._read_at: tuple[int, ...] = ()

    async def describe(self, key: str) -> str:
        """Return the ARN of the key that `key` names, in the same region and account. "" names the default key."""
        keys = self._current()
        if (found := find_key(keys, key) if key else keys[0]) is None:
            raise no_such_key(key)
        arn = f"{key.rpartition(':')[0] or self._default_prefix}:key/{found.id}"
        self._versions(arn)  # raises if the key is disabled
        return arn

    async def wrap(self, master: str, plain: bytes, context: Mapping[str, str]) -> bytes:
        """Encrypt a data key with the master key's newest version."""
        return self._versions(master).encrypt(plain, _context_text(context), self._random)

    async def unwrap(self, master: str, wrapped: bytes, context: Mapping[str, str]) -> bytes:
        """Decrypt a data key with the version that wrapped it."""
        try:
            return self._versions(master).decrypt(wrapped, _context_text(context))
        except SecretError:
            raise self._lacks(f"a version of the key {master}") from None

    async def aclose(self) -> None:
        """It holds nothing open."""

    def _versions(self, master: str) -> Keyring:
        if (key := find_key(self._current(), master)) is None:
            raise self._lacks(f"the key {master}")
        if not key.enabled:
            raise KeyRefusedError(DISABLED, f"{master} is disabled.")
        return Keyring(key.versions[::-1])  # a Keyring encrypts with its first key

    def _lacks(self, what: str) -> KeyUnreachableError:
        return KeyUnreachableError(f"{self._path} lacks {what}: use the newest copy of this cluster's key file.")

    def _current(self) -> MasterKeys:
        try:
            stamp: tuple[int, ...] = ()
            with suppress(OSError):
                found = self._path.stat()
                stamp = (found.st_ino, found.st_size, found.st_ctime_ns)
            if not stamp or stamp != self._read_at:
                self._keys, self._read_at = read_keys(self._path), stamp
        except KeyFileError as error:
            raise KeyUnreachableError(str(error)) from None
        return self._keys


def _context_text(context: Mapping[str, str]) -> str:
    return msgspec.json.encode(sorted(context.items())).decode()
