"""Gives each store that release 0.7.0 or older has left a checkpoint from which its log goes on. Calls block.

Those releases trimmed a small store's log behind a snapshot. They gave its checkpoint up at will, or took none. So the
store is judged as they did: it is trusted after a clean stop or a kill, and returns to any checkpoint after a power
cut. If it is then lost, damaged or older than the start of its log, a new generation is built from its snapshot.

Nothing here changes a snapshot, and no store goes before an intact one has been read, so an interrupted conversion is
simply repeated. Afterwards no replica needs a snapshot, and `storagenode/storage/custody.py` judges the stores.
"""

import logging
from collections.abc import Mapping, Sequence
from contextlib import closing
from enum import Enum, auto

from trizone.cluster.runtime.disk import Disk
from trizone.migration.old_snapshots import SnapshotUnpacker
from trizone.migration.snapshot_folder import Snapshot, SnapshotFolder
from trizone.storagenode.core.store_errors import DAMAGE, StoreError, is_out_of_space, is_system_call_error
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.log.recovered import log_summary
from trizone.storagenode.replicas.health import WHOLE, Damage, after_restart
from trizone.storagenode.replicas.health_file import load_healths, save_healths
from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.formats import StoreUnknown
from trizone.storagenode.storage.generations import Ids
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.stop_files import LastStop

_log = logging.getLogger(__name__)


class _Verdict(Enum):
    """What a store is worth."""

    USABLE = auto()
    DOUBTED = auto()
    """It may be damaged, but stays until its replacement is durable."""
    USELESS = auto()
    """It is missing, torn by a power cut or a failed sync, or older than the start of its log."""


def forget_checkpoints(stores: LmdbStores) -> None:
    """Remove the records that a release without checkpoints may have outdated."""
    for ids in stores.existing():
        stores.forget_checkpoint(*ids)


def convert_stores(
    disk: Disk,
    data: str,
    stores: LmdbStores,
    logged: Mapping[int, RecoveredReplica],
    stop: LastStop,
    *,
    checks_pages: bool,
) -> None:
    """Convert the stores that have a snapshot or an old record. Raises OSError, StoreError, LogBroken.

    With `checks_pages`, no store is opened before its pages have passed a check.
    """
    conversion = _Conversion(disk, data, stores, stop, checks_pages=checks_pages)
    snapshots = conversion.folder.by_replica()
    for found in logged.values():
        ids = found.partition, found.replica
        if ids in snapshots or stores.checkpoint_kind(*ids) is CheckpointKind.FORMER:
            conversion.convert(found, snapshots.get(ids, ()))


class _Conversion:
    """The conversion of one node's folder, which last stopped in this way."""

    def __init__(self, disk: Disk, data: str, stores: LmdbStores, stop: LastStop, *, checks_pages: bool) -> None:
        self.folder = SnapshotFolder(disk, data)
        self._disk, self._data, self._stores, self._stop = disk, data, stores, stop
        self._checks_pages = checks_pages
        self._healths = load_healths(disk, data)

    def convert(self, found: RecoveredReplica, snapshots: Sequence[Snapshot]) -> None:
        """Give the replica's store a current record, or replace it by the newest snapshot that works."""
        ids, log = (found.partition, found.replica), log_summary(found)
        verdict, position = self._judge(ids, log.first_position)
        health = self._healths.get(found.replica, WHOLE)
        faults = frozenset() if health.is_only_unchecked else health.faults
        is_worse_than_snapshot = faults & {Damage.ROW, Damage.STORE} and not faults & {Damage.SNAPSHOT, Damage.DIVERGED}
        if verdict is _Verdict.USABLE and is_worse_than_snapshot:
            verdict = _Verdict.DOUBTED
        for snapshot in snapshots:
            manifest = snapshot.manifest
            # A download that the log does not record would put the store ahead of the log.
            is_installed = manifest.replica == found.replica or manifest.position <= found.snapshot_position
            # One beyond the log's end shows that the log has lost writes. The start must find that in the store.
            is_needed = verdict is not _Verdict.USABLE or manifest.position > max(position, found.last_position)
            is_continued = manifest.position >= log.first_position - 1
            if is_installed and is_needed and is_continued and self._restore(found, snapshot, verdict):
                return

    def _judge(self, ids: Ids, first_position: int) -> tuple[_Verdict, int]:
        """Return the store's verdict and applied position. Opening it gives it a checkpoint in the present form."""
        stores, kind = self._stores, self._stores.checkpoint_kind(*ids)
        if not stores.exists(*ids):
            return _Verdict.USELESS, 0
        if kind is CheckpointKind.NONE and not self._stop.trusted:
            return (_Verdict.USELESS if self._stop is LastStop.MACHINE_CRASHED else _Verdict.DOUBTED), 0
        is_newest_trusted = self._stop.trusted and kind in (CheckpointKind.NONE, CheckpointKind.FORMER)
        if self._stop is LastStop.KEEPS_CRASHING or not (is_newest_trusted or stores.roll_back(*ids)):
            return _Verdict.DOUBTED, 0
        try:
            if self._checks_pages and stores.structural_damage(*ids):
                return _Verdict.DOUBTED, 0
            with closing(stores.open(*ids)) as store:
                position = store.applied().position
        except DAMAGE as error:
            if is_newest_trusted and self._stop is not LastStop.CLEAN and isinstance(error.__cause__, OSError):
                # The kernel may have dropped its unsynced pages, and would not say so again at the next start.
                _log.error("the store of partition %d could not be made durable: %s", ids[0], error)
                return _Verdict.USELESS, 0
            if not _proves_damage(error):
                raise
            return _Verdict.DOUBTED, 0
        if not position:  # with a checkpoint, a split's child would not be rebuilt from its parent after a crash loop
            stores.discard(*ids)
        return (_Verdict.USABLE if position and position >= first_position - 1 else _Verdict.USELESS), position

    def _restore(self, found: RecoveredReplica, snapshot: Snapshot, verdict: _Verdict) -> bool:
        """Replace the store by the snapshot, or return False if that is damaged. Raises the errors of the disk."""
        ids = found.partition, found.replica
        try:
            for _ in self.folder.chunks(snapshot):
                pass
            self._require_replay(found)
            if verdict is _Verdict.USELESS:  # the disk may have no room for it beside its replacement
                self._stores.discard(*ids)
            self._build(ids, snapshot)
        except (OSError, StoreError, *DAMAGE) as error:
            if is_out_of_space(error) and verdict is _Verdict.DOUBTED:
                self._stores.retire(*ids)  # the next attempt can empty the trash
            if not _proves_damage(error):
                _log.error("%s cannot be restored now, and is kept: %s", snapshot.path, error)
                raise
            _log.error("the snapshot of partition %d is of no use: %s", found.partition, error)
            return False
        _log.warning("the store of partition %d was restored from the snapshot of an older release", found.partition)
        return True

    def _require_replay(self, found: RecoveredReplica) -> None:
        """Durably note that the replica serves only once it has applied its log, which a clean stop would not imply."""
        if self._stop is LastStop.CLEAN:
            end = (found.epochs[-1][0] if found.epochs else found.snapshot_epoch, found.last_position)
            self._healths[found.replica] = after_restart(self._healths.get(found.replica, WHOLE), end)
            save_healths(self._disk, self._data, self._healths)

    def _build(self, ids: Ids, snapshot: Snapshot) -> None:
        """Unpack the snapshot into a new generation, and move that into the replica's folder."""
        generation = self._stores.stage(*ids)
        try:
            unpacker = SnapshotUnpacker(generation, snapshot.manifest)
            for chunk in self.folder.chunks(snapshot):
                unpacker.write(chunk)
            list(unpacker.finish())
            generation.open()
            with closing(self._stores.stand_in(*ids)) as store:
                generation.swap(store)
                assert store.checkpoints is not None
                store.checkpoints.begin(store.applied())()
        finally:
            generation.discard()
        self._stores.delete_unused()


def _proves_damage(error: Exception) -> bool:
    """Return False for the errors of the disk or the system, after which the files may be intact, and the only copy."""
    is_of_system = is_system_call_error(error) or isinstance(error.__cause__, OSError)
    return isinstance(error, DAMAGE) and not (is_of_system or isinstance(error, StoreUnknown))
