"""Verifies a store for the export of a live table: before its first page here, and again after the last one."""

from __future__ import annotations

from typing import Final

from trizone.cluster.wire import storage_pb2
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.errors import DAMAGE
from trizone.storagenode.storage.integrity.verification import Verification

SCANS_MAX: Final = 256
"""The scan that has been silent for longest is forgotten, and would have its store verified again."""


class VerifiedScans:
    """The verifications of a node's recent scans."""

    def __init__(self) -> None:
        self._scans: dict[tuple[int, int, bool], Verification | None] = {}  # None once it has passed

    def reply_instead(self, hosted: HostedReplica, query: storage_pb2.Query) -> storage_pb2.QueryReply | None:
        """Take a step of the scan's verification. Returns None if it has passed, so that the page may be read."""
        key = query.scan, hosted.replica.replica, query.is_recheck
        verification = self._scans.pop(key) if key in self._scans else Verification(hosted.store)
        try:
            has_passed = verification is None or verification.step()
        except DAMAGE as error:
            if not query.is_recheck:
                raise
            hosted.found_damage(error)
            return storage_pb2.QueryReply(damaged=True)
        self._scans[key] = None if has_passed else verification
        if len(self._scans) > SCANS_MAX:
            del self._scans[next(iter(self._scans))]
        return None if has_passed else storage_pb2.QueryReply(verifying=True)
