"""Encrypts the stores of existing tables while they serve, and then removes every plain copy from the node's disk.

A store is copied into a new file, since free pages keep old rows. Once no store is plain, the log begins a fresh
segment, checkpoints let the older ones go, and the trash is emptied. Every step follows from what is on the disk, so a
restart just repeats the unfinished ones.

*Plain* means not encrypted. `PlainData` (`self._plain`) tracks whether the disk may hold such data, and `is_watched`
only on a node with a key service. Whoever sees some calls `found`, which raises the count `findings`, and so makes the
clean-up start over. `record_gone` saves that the clean-up is complete.

A store is plain if its rows are, or if its file is in a folder with a key (`folder_key.py`). One copy mends both.
"""

import asyncio
import logging
import os
from functools import partial
from typing import Final

from trizone.cluster.encryption.folder_state import FolderState
from trizone.storagenode.core.store_errors import StoreError, is_out_of_space
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.incidents import ReplicaWork
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.live_copy import LiveCopies
from trizone.storagenode.replicas.replacing.replacer import HalfReplaced
from trizone.storagenode.replicas.states import StorePurpose
from trizone.storagenode.storage.custody import is_settled

CHECK_SECONDS: Final = 1.0
RETRY_SECONDS: Final = 10.0
"""The pause after a store could not be copied, such as on a full disk."""

_log = logging.getLogger(__name__)


class Encrypting:
    """Works on one store at a time. `rewritten` counts them."""

    def __init__(self, parts: NodeParts, copies: LiveCopies) -> None:
        self._plain = parts.plain
        self._clock = parts.clock
        self._log = parts.log
        self._flusher = parts.flusher
        self._old_snapshots = parts.old_snapshots
        self._stores = parts.stores
        self._space = parts.space
        self._executor = parts.executor
        self._replicas = parts.replicas
        self._copies = copies
        self._not_before: dict[int, float] = parts.replicas.notes()
        self._fresh_after = -1  # the findings of plain data when the log last began afresh
        self.rewritten = 0

    async def run(self) -> None:
        """Work until cancelled."""
        while self._plain.is_watched:
            await asyncio.sleep(CHECK_SECONDS)
            in_plain_files = await self._check_files() if self._plain.folder_state is FolderState.MOVING else set()
            for hosted in [each for each in self._replicas if _has_plain_store(each) or each in in_plain_files]:
                if self._plain.found():
                    await self._executor.run(self._plain.remove_marker)
                is_due = self._not_before.get(hosted.partition_id, 0.0) <= self._clock.boottime()
                if (_has_plain_store(hosted) or hosted in in_plain_files) and _may_rewrite(hosted) and is_due:
                    await self._attempt(hosted)
            if not (self._plain.is_gone or in_plain_files):
                await self._remove_leftovers()

    async def _check_files(self) -> set[HostedReplica]:
        """Encrypt the small files that are plain, and return the replicas whose stores have plain files."""
        settled = [each for each in self._replicas if is_settled(each.store)]
        paths = await self._executor.run(self._plain.plain_files)
        if not self._space.short:
            try:
                await self._executor.run(partial(self._plain.rewrite_small_files, paths))
            except OSError as error:
                if not is_out_of_space(error):
                    raise
        folders = set(map(os.path.dirname, paths))
        return {each for each in settled if self._stores.folder_of(each.partition_id, each.replica.replica) in folders}

    async def _attempt(self, hosted: HostedReplica) -> None:
        """Copy all rows into an encrypted store and swap it in, unless the partition has split meanwhile."""
        split = hosted.partition.split
        try:
            if await self._copies.rewrite(hosted, Cause.ENCRYPTION, lambda: hosted.partition.split == split):
                self.rewritten += 1
        except HalfReplaced:
            raise
        except (OSError, StoreError) as error:
            _log.warning("the store of partition %d cannot be encrypted now: %s", hosted.partition_id, error)
            if not hosted.dropped:
                self._not_before[hosted.partition_id] = self._clock.boottime() + RETRY_SECONDS
        except Exception as error:
            hosted.contain(ReplicaWork.ENCRYPTION, error)

    async def _remove_leftovers(self) -> None:
        """Take the next step in removing plain data from the log and the trash, once all replicas are encrypted."""
        plain, log = self._plain, self._log
        if not self._replicas_are_encrypted() or self._space.short:
            return
        if self._fresh_after != plain.findings:
            self._fresh_after = plain.findings
            await self._flusher.flushed()
            log.begin_afresh()
            await self._flusher.flushed()
        if not log.is_fresh:  # older segments remain until they are trimmed
            return
        await self._executor.run(partial(self._stores.empty_trash, 1 << 62))  # the bytes to free: everything
        if plain.folder_state is FolderState.MOVING:
            plain_files = await self._executor.run(plain.plain_files)
            if plain_files:
                return
        if self._fresh_after == plain.findings and not self._stores.trash_bytes and self._replicas_are_encrypted():
            try:
                await plain.record_gone(self._executor)
            except OSError as error:
                if not is_out_of_space(error):
                    raise
            if plain.is_gone:
                _log.info("no unencrypted copy of any item is left on this node")

    def _replicas_are_encrypted(self) -> bool:
        """Whether no generation of a store is plain, and no snapshot of an older release is left."""
        if self._replicas.changing or self._copies.has_plain or self._stores.has_unused or self._old_snapshots.exist:
            return False
        return not any(map(_may_be_plain, self._replicas))


def _may_be_plain(hosted: HostedReplica) -> bool:
    is_unknown = hosted.locked and not hosted.store.encrypted  # its deferred entries may be plain
    is_unknown |= hosted.store.is_stand_in or not is_settled(hosted.store)  # its former generation may be
    return is_unknown or _has_plain_store(hosted) or hosted.replica.wanted_snapshot is not None


def _has_plain_store(hosted: HostedReplica) -> bool:
    return not hosted.store.encrypted and hosted.partition.applied_schema is not None


def _may_rewrite(hosted: HostedReplica) -> bool:
    """Return whether a plain store may be encrypted now.

    Its applied schema must have encryption, so that all later entries are encrypted. No other copy of it may be running
    (`observers`) or await verification. A split goes first, since it writes new files anyway; it is over once this
    replica has deleted its items (`released_at`).
    """
    machine = hosted.partition
    if hosted.errors.pause_s(ReplicaWork.ENCRYPTION):
        return False
    if machine.applied_schema is None or machine.applied_schema.encryption is None:
        return False
    is_being_read = machine.observers or hosted.lifecycle.unverified_copies
    return (
        hosted.allows(StorePurpose.COPY)
        and not is_being_read
        and (machine.split is None or machine.lineage.released_at > 0)
    )
