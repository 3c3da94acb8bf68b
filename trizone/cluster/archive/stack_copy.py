"""Copies of CloudFormation stacks in the archive. The archive takes a stack's row as it is, without reading it.

Stacks are rows of an internal table. Each current stack has one object in its cluster's folder of the archive, which is
called a *history* and named by `root`.
"""

import re
from typing import Final

import msgspec

from trizone.cluster.archive.encoding import ArchiveDamagedError, ArchiveKeyError, decode_document
from trizone.cluster.archive.names import root_prefix
from trizone.cluster.encryption.envelope import EnvelopeError, TableCipher
from trizone.cluster.objects.store import NoSuchKeyError, ObjectStore
from trizone.dynamo.checksum import crc32
from trizone.dynamo.table import TableKeys

STACK_OBJECT: Final = re.compile(r"[a-zA-Z][-a-zA-Z0-9]{0,127}\.[0-9a-f]{8}")


class StackCopy(msgspec.Struct, frozen=True, omit_defaults=True):
    """A copy of a stack's row.

    `body` has the secret values of NoEcho parameters. If the table of stacks is encrypted, so is `body`, and `keys`
    are that table's wrapped keys.
    """

    name: str
    body: bytes
    keys: TableKeys | None = None

    def sealed(self, keys: TableKeys, cipher: TableCipher) -> StackCopy:
        """Return this plain copy, encrypted."""
        return StackCopy(self.name, cipher.seal(self.body, self._place), keys)

    def opened(self, cipher: TableCipher) -> StackCopy:
        """Return this encrypted copy, decrypted. Raises ArchiveKeyError."""
        try:
            return StackCopy(self.name, cipher.open(self.body, self._place))
        except EnvelopeError:
            raise ArchiveKeyError(f"The copy of the stack {self.name} is encrypted with another key") from None

    @property
    def _place(self) -> bytes:
        """The associated data of the encryption, which binds the body to the stack's name."""
        return f"archive/stacks/{self.name}".encode()


def stacks_prefix(root: str) -> str:
    """Return the start of the keys of a history's current stacks."""
    return f"{root_prefix(root)}stacks/"


def stack_key(root: str, name: str) -> str:
    """Return the key of a current stack. The checksum tells `app` from `App` on file systems that ignore case."""
    return f"{stacks_prefix(root)}{name}.{crc32(name.encode()):08x}"


async def read_stack(store: ObjectStore, root: str, name: str) -> StackCopy:
    """Read a current stack. Raises ArchiveDamagedError, also if it is missing, and other ObjectStoreErrors."""
    key = stack_key(root, name)
    try:
        found = decode_document(key, await store.get(key), StackCopy)
    except NoSuchKeyError:
        raise ArchiveDamagedError(key) from None
    if found.name != name:
        raise ArchiveDamagedError(key)
    return found
