"""Verifies a replica's store for an export of a live table, so that damage cannot silently drop items from the export.

An export's scan has an id. Before a replica gives that scan its first page, it verifies its whole store, and after the
last page the router asks for a *recheck*. Verification takes many steps, one for each request: until it has passed, the
reply is `verifying`, and the router asks again.
"""

from __future__ import annotations

from typing import Final

from trizone.cluster.runtime.pace import TimeShare
from trizone.cluster.wire import storage_pb2
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.storage.integrity.verification import STEP_ROWS, Verification, expect_step
from trizone.storagenode.storage.paging.probe import RowProbe

SCANS_MAX: Final = 256
"""Beyond this, the least recently used scan is forgotten. If it returns, its store is verified again."""


class VerifiedScans:
    """The verifications of a node's recent scans."""

    def __init__(self, share: TimeShare) -> None:
        self._share = share
        self._scans: dict[tuple[int, int, bool], Verification | None] = {}
        """By scan id, replica id and whether it is the recheck. The value is None once it has passed."""

    def expect(self, hosted: HostedReplica, query: storage_pb2.Query, probe: RowProbe) -> bool:
        """Tell the probe which rows the scan's verification checks next. Return False if it has passed."""
        key = query.scan, hosted.replica.replica, query.is_recheck
        if key in self._scans and self._scans[key] is None:
            return False
        expect_step(self._scans.get(key), self._share.step_size(STEP_ROWS), probe)
        return True

    def verification_reply(self, hosted: HostedReplica, query: storage_pb2.Query) -> storage_pb2.QueryReply | None:
        """Advance the scan's verification, and return the reply to send instead of a page, or None once it has passed.

        Damage found before the first page raises, so the router retries on another replica. Damage found in the recheck
        is reported as `damaged`, because the pages already sent may lack items.
        """
        key = query.scan, hosted.replica.replica, query.is_recheck
        verification = self._scans.pop(key) if key in self._scans else Verification(hosted.store)
        try:
            has_passed = verification is None or verification.step(self._share.step_size(STEP_ROWS))
        except DAMAGE as error:
            if not query.is_recheck:
                raise
            hosted.found_damage(error)
            return storage_pb2.QueryReply(damaged=True)
        self._scans[key] = None if has_passed else verification
        if len(self._scans) > SCANS_MAX:
            del self._scans[next(iter(self._scans))]
        return None if has_passed else storage_pb2.QueryReply(verifying=True)
