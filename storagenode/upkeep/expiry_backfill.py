"""Fills a partition's expiry index with its existing items, so that a damaged store cannot leave any out.

An item that the backfill has missed would never expire. So it reads in rounds, and verifies the store after each. Its
entries index their items at once, but the log records a round's progress only when the store has passed. The next
leader therefore reads again whatever this one may have missed.
"""

from dataclasses import replace

from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.verified_copy import VerificationTurns, VerifiedCopy, source_of
from trizone.storagenode.state.expiry import Expiry, ExpiryCommand, decode_expiry, encode_expiry
from trizone.storagenode.storage.integrity.verification import STEP_ROWS
from trizone.storagenode.storage.paging.probe import RowProbe


class ExpiryBackfill:
    """One source's part of the backfill of one generation of the index. Call `close` once it `is_over`."""

    def __init__(self, hosted: HostedReplica, expiry: Expiry, turns: VerificationTurns) -> None:
        self._hosted = hosted
        self._source = source_of(hosted)
        self._copy = VerifiedCopy(hosted, turns)
        self._verified = self._read = expiry

    @property
    def is_over(self) -> bool:
        """Whether the index is whole or outdated, or the replica is no longer the same source."""
        hosted, expiry = self._hosted, self._hosted.partition.expiry
        is_needed = expiry is not None and not expiry.is_whole and expiry.generation == self._read.generation
        is_leading = hosted.replica.role == "leader" and hosted.may_serve and hosted.partition.split is None
        return not (is_needed and is_leading and source_of(hosted) == self._source)

    @property
    def awaits_turn(self) -> bool:
        """Whether the last step did nothing, because other stores are being verified."""
        return self._copy.awaits_turn

    def expect_step(self, probe: RowProbe) -> None:
        """Tell the probe which rows the next step will read."""
        if self._verifies():
            self._copy.expect_step(STEP_ROWS, probe)
        else:
            self._read.expect_step(probe)

    def step(self) -> int | None:
        """Propose the next entry and return its position, or return None after a step of verification."""
        if self._verifies():
            if not self._copy.step(STEP_ROWS):
                return None
            self._verified = self._read
            return self._propose((), (), purged=self._read.purged)
        command = decode_expiry(self._read.next_step(self._hosted.store))
        if not self._read.filled:
            self._copy.note_read(len(command.keys))
        position = self._propose(command.keys, command.gone, purged=command.purged)
        self._read = replace(self._read, filled=command.filled, purged=command.purged, through=command.through)
        return position

    def close(self) -> None:
        """Give up the unverified round."""
        self._copy.close()

    def _verifies(self) -> bool:
        return self._copy.has_full_round or (self._read.filled and not self._verified.filled)

    def _propose(self, keys: tuple[bytes, ...], gone: tuple[bytes, ...], *, purged: bool) -> int:
        """Propose an entry with these rows, which records only the verified progress."""
        verified = self._verified
        command = ExpiryCommand(verified.generation, verified.filled, purged, verified.through, keys, gone)
        return self._hosted.propose(encode_expiry(command))
