"""Has the kernel encrypt the files of a process's data folder, under a *folder key* that the key service wraps.

Folders and names stay plain, so a file whose key the kernel lacks is never mistaken for a missing one. Only the empty
folder `folder-keys/policy` has a policy. Each new file is created there without a name, and linked into its place.

A folder without encrypted files, such as a copy, gets a new key. No two folders on a file system therefore share a key.
"""

import errno
import glob
import hashlib
import logging
import os
import threading
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, closing, nullcontext, suppress
from functools import partial
from typing import Final

from trizone.cluster.encryption.folder_keys import KEYS_FOLDER, FolderKeys, WrappedKey
from trizone.cluster.encryption.folder_state import FolderState
from trizone.cluster.encryption.key_file import KeyFileService
from trizone.cluster.encryption.key_service import DATA_KEY_BYTES, KeyRefusedError, KeyService, KeyUnreachableError
from trizone.cluster.runtime.executor import BlockingExecutor
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.cluster.runtime.random_source import RandomSource
from trizone.cluster.system import fscrypt
from trizone.cluster.system.fscrypt import FileState

PLAIN_FILES: Final = frozenset(
    {"identity.json", "origin.json", "flushes", "partners", "ballast", "room", "crash", "lock.mdb"}
)
"""These hold only ids, counts, zeros or lines of code. Some are read before the folder is unlocked."""
CONTEXT_NAME: Final = "trizone:folder"
"""The table's name in a folder key's encryption context, so that a key policy for the cluster's own tables fits."""
QUOTA_SHARE_MAX: Final = 0.5
"""A stopped process leaves its key in the kernel only while its user has used less of the quota, which is 200 keys."""
_RESCUE: Final = "copy the data directory with cp -a before the next reboot, and start on that copy"
_OTHER_FILES: Final = ("*", "log/*")
"""Besides its contents, these files of a folder may have a former key."""
_DRAFT: Final = ".new"
_COPY_BYTES: Final = 1 << 20

_log = logging.getLogger(__name__)


class FolderLockedError(Exception):
    """A folder cannot be unlocked, however long one waits. The text is a sentence for the operator."""


class FolderEncryption:
    """The encryption of one folder, whose files are created through `disk`. Calls block, and raise OSError.

    `contents` has glob patterns of the files with users' data. Without a `service`, no key is made or unwrapped.
    """

    def __init__(self, disk: LocalDisk, folder: str, contents: Sequence[str], service: KeyService | None) -> None:
        self.folder = folder
        self.state = FolderState.UNAVAILABLE
        """The folder's owner sets it to ENCRYPTED, once it has rewritten all `plain_files`."""
        self._disk, self._contents, self._service = disk, contents, service
        self._keys = FolderKeys(disk, folder)
        self._policy = f"{self._keys.path}/policy"
        self._identifier: bytes | None = None
        self._key: WrappedKey | None = None
        self._renaming, self._repairing = threading.Lock(), threading.Lock()

    @property
    def has_key(self) -> bool:
        """Whether new files are encrypted under a key of the folder's own."""
        return self._identifier is not None

    # --- keys ---

    async def unlock(self) -> None:
        """Give the kernel the keys that the folder's files need, and encrypt new files if the folder has a key.

        Call it before any other method. It writes nothing. Raises FolderLockedError, and the key service's errors.
        """
        if not fscrypt.can_encrypt(self.folder):
            return
        if fscrypt.key_of(self.folder) is not None:  # its owner encrypts all of it, as in a home directory
            self.state = FolderState.ENCRYPTED
            return
        current = fscrypt.key_of(self._policy) if self._disk.exists(self._policy) else None
        if current is not None:
            await self._add(current)
        for identifier in self._keys.identifiers():
            if identifier != current and self._first_locked(*_OTHER_FILES) and self._keys.read(identifier):
                await self._add(identifier)
        if locked := self._first_locked():
            raise FolderLockedError(
                f"{locked} is encrypted, and {self._keys.path} lacks its key: "
                "restore that folder from a copy, or start on an empty data directory."
            )
        # The kernel may still have a key whose file or policy was deleted, and would forget it at the next reboot.
        used = {fscrypt.key_of(path) for path in self._files_in(FileState.UNLOCKED)} - {current}
        for identifier in sorted(filter(None, used)):
            await self._add(identifier)
            current = current or identifier
        if current is not None:
            self._use(current, self._keys.read(current))
        elif self._service is not None:
            self.state = FolderState.WAITING

    async def _add(self, identifier: bytes) -> None:
        """Unwrap a key and give it to the kernel.

        The kernel may still have it from an earlier process. A key that cannot be unwrapped stops the start even then,
        while the files can still be saved. Only an outage of KMS does not.
        """
        is_added = fscrypt.has_added(self.folder, identifier)
        remedy = _RESCUE if is_added else "start on an empty data directory"
        if (key := self._keys.read(identifier)) is None:
            raise FolderLockedError(
                f"The key of the data directory, {self._keys.path_of(identifier)}, is missing or damaged: restore it "
                f"from a copy, or {remedy}."
            )
        if self._service is None:
            raise FolderLockedError(
                f"{self.folder} is encrypted: set encryption_key_file or kms_endpoint as on the other processes, "
                f"or {remedy}."
            )
        try:
            plain = await self._service.unwrap(key.master, key.wrapped, key.context)
        except (KeyRefusedError, KeyUnreachableError) as error:
            if not is_added:
                raise
            if isinstance(error, KeyUnreachableError) and not isinstance(self._service, KeyFileService):
                return
            raise KeyUnreachableError(f"{error} If that key is gone for good, {_RESCUE}.") from None
        try:
            fscrypt.add_key(self.folder, _kernel_key(plain))
        except OSError as error:
            if error.errno != errno.EDQUOT:
                raise
            raise FolderLockedError(
                f"{self.folder} cannot be unlocked, because this user has too many keys in the kernel: "
                "raise kernel.keys.maxkeys and kernel.keys.maxbytes with sysctl, or reboot."
            ) from None

    def repair_key(self) -> None:
        """Write the file and the policy of the folder's key again if they are damaged or gone, and files need them."""
        if self._identifier is None or self._key is None:
            return
        with self._repairing:
            is_whole = self._has_policy() and self._keys.is_whole(self._identifier, self._key)
            if not is_whole and any(self._files_in(FileState.UNLOCKED, *_OTHER_FILES)):  # else the folder was emptied
                self._save(self._identifier, self._key)
                _log.warning("the key in %s was damaged or deleted, and has been written again", self._keys.path)

    def _has_policy(self) -> bool:
        return self._disk.exists(self._policy) and fscrypt.key_of(self._policy) is not None

    def _save(self, identifier: bytes, key: WrappedKey) -> None:
        """Make the key durable, and only then the policy that uses it."""
        self._disk.make_directory(self._policy)
        self._disk.sync_directory(self.folder)
        self._keys.save(identifier, key)
        fscrypt.set_policy(self._policy, identifier)
        self._disk.sync_directory(self._policy)

    async def begin(self, random: RandomSource, executor: BlockingExecutor) -> None:
        """Give a WAITING folder a key, and encrypt new files from now on. Raises the key service's errors too."""
        assert self._service is not None
        master, plain = await self._service.describe(""), random.bytes(DATA_KEY_BYTES)
        context = {"aws:dynamodb:tableName": CONTEXT_NAME, "aws:dynamodb:subscriberId": "".join(master.split(":")[4:5])}
        key = WrappedKey(master, context, await self._service.wrap(master, plain, context))
        # A key that this process may wrap but not unwrap would lose the folder at the next reboot.
        plain = await self._service.unwrap(master, key.wrapped, context)
        await executor.run(partial(self._install, key, plain))

    def _install(self, key: WrappedKey, plain: bytes) -> None:
        disk, identifier = self._disk, fscrypt.add_key(self.folder, _kernel_key(plain))
        try:
            self._save(identifier, key)
            fscrypt.create_encrypted(self._policy, trial := f"{self._policy}/trial")  # the kernel may lack the cipher
            disk.remove(trial)
        except OSError:
            with suppress(OSError):  # no file has this key yet
                disk.remove_tree(self._policy)
                disk.sync_directory(self._keys.path)
                disk.remove(self._keys.path_of(identifier))
            with suppress(OSError):
                fscrypt.remove_key(self.folder, identifier)
            raise
        self._use(identifier, key)

    def _use(self, identifier: bytes, key: WrappedKey | None) -> None:
        self._disk.create_file, self._disk.guard_rename = self._create, self._guard_rename
        self._identifier, self._key, self.state = identifier, key, FolderState.MOVING

    def lock_if_keys_are_scarce(self) -> None:
        """Take the key from the kernel if clusters that came and went have used much of their user's quota."""
        if self._identifier is not None and fscrypt.used_key_quota() >= QUOTA_SHARE_MAX:
            fscrypt.remove_key(self.folder, self._identifier)
            _log.info(
                "%s is locked to spare the kernel's keys; run trizone node unlock before you copy it", self.folder
            )

    # --- files ---

    def _create(self, path: str) -> None:
        """Create an encrypted file, unless the path exists or is meant to be plain."""
        if _is_meant_plain(path):
            return
        if self._disk.exists(path):
            if not (path.endswith(_DRAFT) and fscrypt.file_state(path) is FileState.PLAIN):
                return
            self._disk.remove(path)  # a failed `replace_file` has left it
        if not self._has_policy() and self._identifier is not None and self._key is not None:
            with self._repairing:
                self._save(self._identifier, self._key)
        try:
            fscrypt.create_encrypted(self._policy, path)
        except OSError as error:
            if error.errno not in (errno.EEXIST, errno.EXDEV):  # a file on another volume stays among `plain_files`
                raise

    def _guard_rename(self, target: str) -> AbstractContextManager[object]:
        """Keep `rewrite` from undoing the replacement of a small file. Segments and stores need not wait for it."""
        return self._renaming if os.path.dirname(target) == os.path.dirname(f"{self.folder}/") else nullcontext()

    def plain_files(self) -> list[str]:
        """Return the files among the folder's contents that should be encrypted, and are not."""
        return list(self._files_in(FileState.PLAIN)) if self.has_key else []

    def rewrite(self, path: str) -> None:
        """Atomically replace a file by an encrypted copy. Others may replace it meanwhile, but not write into it."""
        disk, draft = self._disk, f"{path}.encrypted{_DRAFT}"
        origin = disk.origin(path)  # first, or it could be that of a file which has replaced the source
        with closing(disk.open(path)) as source, closing(disk.open(draft, create=True)) as copy:
            try:
                copy.truncate(0)
                for offset in range(0, source.size(), _COPY_BYTES):
                    copy.write_at(offset, source.read_at(offset, _COPY_BYTES))
                copy.sync()
                with self._renaming:
                    # Whatever has replaced the source is newer, and encrypted or about to be rewritten.
                    if origin == disk.origin(path):
                        os.replace(draft, path)
            finally:
                with suppress(FileNotFoundError):
                    disk.remove(draft)
        disk.sync_directory(os.path.dirname(path))

    def has_encrypted_files(self) -> bool:
        """Return whether the kernel encrypts any of the folder's contents. It needs no `unlock`."""
        states = (FileState.LOCKED, FileState.UNLOCKED)
        return fscrypt.can_encrypt(self.folder) and any(any(self._files_in(state)) for state in states)

    def _first_locked(self, *more_patterns: str) -> str:
        return next(self._files_in(FileState.LOCKED, *more_patterns), "")

    def _files_in(self, state: FileState, *more_patterns: str) -> Iterator[str]:
        for pattern in (*self._contents, *more_patterns):
            for name in glob.glob(pattern, root_dir=self.folder):
                path = f"{self.folder}/{name}"
                with suppress(FileNotFoundError, PermissionError):  # it is gone, or an operator's
                    if not _is_meant_plain(path) and os.path.isfile(path) and fscrypt.file_state(path) is state:
                        yield path


def _is_meant_plain(path: str) -> bool:
    parent, name = os.path.split(path)
    return name.removesuffix(_DRAFT) in PLAIN_FILES or os.path.basename(parent) == KEYS_FOLDER


def _kernel_key(key: bytes) -> bytes:
    """Stretch a key to the 64 bytes that kernels before 5.16 need for AES-256-XTS."""
    return hashlib.sha512(key).digest()
