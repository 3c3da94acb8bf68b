"""What a node's replicas see of its key ring."""

from __future__ import annotations

from typing import Final

from trizone.cluster.encryption.envelope import TableCipher
from trizone.cluster.encryption.key_ring import KeyRing
from trizone.cluster.wire.common_pb2 import Refusal
from trizone.dynamo.table import TableKeys

UNAVAILABLE: Final = "The table's encryption keys are not available on the storage nodes; try again"
NO_SERVICE: Final = "The table is encrypted, and a storage node has neither encryption_key_file nor kms_endpoint"


class NodeKeys:
    """`ring` is None without a key service. Recovery runs outside the event loop, so it is asked only once `active`."""

    def __init__(self, ring: KeyRing | None) -> None:
        self.ring = ring
        self.active = False

    def cipher(self, keys: TableKeys) -> TableCipher | None:
        """The cipher of keys that are in memory and not refused. Others are fetched in the background."""
        return self.ring.cipher(keys) if self.ring is not None and self.active and not self.refusal(keys) else None

    def refusal(self, keys: TableKeys) -> str | None:
        """DynamoDB's message, while the key service refuses these keys."""
        return self.ring.refusal(keys) if self.ring is not None and self.active else None

    def why_missing(self, keys: TableKeys) -> tuple[Refusal.Reason, str]:
        """The reason and the text with which a replica that lacks these keys refuses requests."""
        if message := self.refusal(keys):
            return Refusal.KEY_REFUSED, message
        return Refusal.KEY_UNAVAILABLE, NO_SERVICE if self.ring is None else UNAVAILABLE
