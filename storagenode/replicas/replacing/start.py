"""Opens the stores of a starting node, and executes their plans. All calls block.

After a power cut, a replica's store may be lost, or too old for its log to continue. `start_plan.py` compares the
positions of the store, the snapshots and the log, and returns a *plan*: what to delete, and which snapshot to restore,
now (`Cause.START`) or while the node serves. The registry calls `StoreStarter.start` for each replica that has items.
"""

import logging
from math import inf

from trizone.storagenode.core.log_errors import LogBroken, LogCorrupt
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.start_plan import OnDisk, StartPlan, plan_start
from trizone.storagenode.storage.custody import Custody
from trizone.storagenode.storage.snapshot_folder import Snapshot, SnapshotFolder
from trizone.storagenode.storage.snapshot_recovery import reject_snapshot
from trizone.storagenode.storage.store import Generation, Store, StoreBroken, StoreError, Stores

_log = logging.getLogger(__name__)


class StoreStarter:
    """Restores stores of `budget_bytes` in all, and leaves the others to `upkeep.restoring`."""

    def __init__(self, stores: Stores, folder: SnapshotFolder, custody: Custody, budget_bytes: int) -> None:
        self._stores = stores
        self._folder = folder
        self._custody = custody
        self._budget_bytes = budget_bytes

    def start(self, found: RecoveredReplica, first_position: int, *, is_urgent: bool) -> tuple[Store, StartPlan]:
        """Return a replica's store, and the plan that led to it. Raises LogBroken, StoreError, OSError.

        `first_position` is where its log begins. With `is_urgent`, a restore happens now, whatever the budget.
        """
        ids = found.partition, found.replica
        store = self.open(*ids)
        snapshots = tuple(self._folder.all(*ids))
        on_disk = OnDisk(
            first_position, found.last_position, found.snapshot_position, store.applied().position, snapshots
        )
        plan = plan_start(on_disk, inf if is_urgent else self._budget_bytes)
        if store.is_stand_in:  # its repair tries the checkpoint first
            plan = StartPlan(plan.beyond_log, plan.removed)
        try:
            if plan.beyond_log:
                raise LogBroken(
                    f"the log ends at position {found.last_position} of partition {found.partition}, but position "
                    f"{plan.beyond_log} was applied, so that the end of the log is lost: {LogCorrupt.REMEDY}"
                )
            for snapshot in plan.removed:
                self._folder.remove(snapshot)
            if plan.discards_store:
                store.close()
                self._custody.discard_outdated(ids)
                store = self.open(*ids)
            if plan.restored is not None and plan.cause is Cause.START and not self._restore(plan.restored, store):
                plan = plan._replace(cause=Cause.POSTPONED)
        except BaseException:
            store.close()
            raise
        return store, plan

    def open(self, partition: int, replica: int) -> Store:
        """Open a store. In place of a damaged one, return an empty one, or a stand-in if it is the only copy."""
        ids, suspects = (partition, replica), self._custody.suspects
        if ids not in suspects:
            try:
                return self._stores.open(*ids)
            except StoreBroken as error:
                self._custody.set_aside(ids, error)
        return self._stores.stand_in(*ids) if ids in suspects else self._stores.open(*ids)

    def _restore(self, snapshot: Snapshot, store: Store) -> bool:
        """Give `store` the snapshot's contents, or delete a damaged snapshot. Raises the errors of the disk.

        Return False after an unforeseen error before the swap, which only a running replica can report.
        """
        self._budget_bytes -= snapshot.manifest.store_bytes
        try:
            generation = self._stores.stage(snapshot.partition, snapshot.replica)
            try:
                if not self._unpack(snapshot, generation):
                    return False
                generation.swap(store)
            finally:
                generation.discard()
        except (StoreError, OSError) as error:
            reject_snapshot(self._folder, snapshot, error)
        return True

    def _unpack(self, snapshot: Snapshot, generation: Generation) -> bool:
        try:
            for chunk in self._folder.chunks(snapshot):
                generation.decode(chunk)()  # `decode` returns the function that writes the chunk
            generation.open()
        except StoreError, OSError:
            raise
        except Exception:
            _log.exception("the snapshot of partition %d is restored after the start", snapshot.partition)
            return False
        return True
