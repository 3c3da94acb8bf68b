"""Gives a node's replicas the ciphers of encrypted tables, or the reason why there is none.

`TableKeys` are a table's encryption keys as the catalog stores them. The *key ring* has the key service decrypt them,
and caches the result. That service may be unreachable, or may *refuse* a key, as when its owner has disabled it.
"""

import asyncio
from contextlib import suppress
from typing import Final

from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.encryption.key_service import KeyRefusedError, KeyUnreachableError
from trizone.cluster.wire.common_pb2 import Refusal
from trizone.dynamo.table import TableKeys
from trizone.storagenode.storage.encrypted_rows import ReplicaKeys

KEYS_TIMEOUT_S: Final = 2.0
"""How long a store's verification waits for keys that are on their way, as after a start."""
UNAVAILABLE: Final = "The table's encryption keys are not available on the storage nodes; try again"
NO_SERVICE: Final = "The table is encrypted, and a storage node has neither encryption_key_file nor kms_endpoint"


class NodeKeys:
    """A node's access to its key ring, which is None without a key service.

    The ring needs the event loop, but a starting node recovers its replicas in a thread. So all keys count as missing
    until `StorageNode.run` sets `active`.
    """

    def __init__(self, ring: KeyRing | None) -> None:
        self.ring = ring
        self.active = False

    @property
    def is_unreachable(self) -> bool:
        """Whether the key service has failed to answer its last call."""
        return self.ring is not None and bool(self.ring.problem)

    def cipher(self, keys: TableKeys) -> TableCipher | None:
        """Return the cipher, or None if the keys are refused or missing. Missing ones are fetched in the background."""
        return self.ring.cipher(keys) if self.ring is not None and self.active and not self.refusal(keys) else None

    async def wait_for(self, keys: ReplicaKeys) -> None:
        """Wait until the key service has supplied or refused a store's missing keys, or has failed to answer."""
        if keys.missing and keys.record is not None and self.ring is not None and self.active:
            with suppress(TimeoutError, KeyRefusedError, KeyUnreachableError):
                async with asyncio.timeout(KEYS_TIMEOUT_S):
                    await self.ring.load(keys.record.keys)
            keys.refresh()

    def refusal(self, keys: TableKeys) -> str | None:
        """Return DynamoDB's error message while the key service refuses these keys, and otherwise None."""
        return self.ring.refusal(keys) if self.ring is not None and self.active else None

    def why_missing(self, keys: TableKeys) -> tuple[Refusal.Reason, str]:
        """The reason and the text with which a replica that lacks these keys refuses requests."""
        if message := self.refusal(keys):
            return Refusal.KEY_REFUSED, message
        return Refusal.KEY_UNAVAILABLE, NO_SERVICE if self.ring is None else UNAVAILABLE
