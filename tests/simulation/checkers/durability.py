"""Checks after each operation on a node's disks that they alone could rebuild all its replicas after a power cut.

A replica needs a *base*: a durable state after which its durable log has every entry. That is the empty state, a
checkpoint of version 2, or the snapshot of an older release. A split's child may also use its parent's base while
that has the child's rows. A checkpoint counts only in the generation that a start would use, wherever a cut leaves
the folders that were renamed.

A replica *owes* a base from the moment that it has one, so one that awaits its first copy owes none. Damage that a test
has injected cancels the debt, until the damaged file is gone and the replica has a base again. A node that a recovery
has given up owes nothing once it moves its files aside, since every later start finishes that move.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from tests.simulation.checkers.durable_files import (
    LOG,
    SNAPSHOTS,
    DurableCheckpoint,
    DurableLog,
    DurableSnapshot,
    NoBaseError,
)
from tests.support.power_cuts import PowerCutDisk
from tests.support.simulated.disk import SimulatedDisk
from trizone.cluster.catalog.topology import PartitionState, Topology
from trizone.cluster.runtime.disk import Disk
from trizone.replication.membership import Membership
from trizone.storagenode.log.index import LocalReplica
from trizone.storagenode.replicas.orders import is_log_only
from trizone.storagenode.state.lineage import decode_seal, is_seal
from trizone.storagenode.storage.catalog_copy import FILE_NAME, load_catalog

NAME_LENGTH = 33
SETTING_ASIDE = "data/set-aside-unfinished/"


@dataclass(eq=False)
class _Replica:
    """What the checker knows of a replica in the durable log. `name` is that of its files."""

    partition: int
    log: LocalReplica
    name: str
    parent: _Replica | None = None
    owes: bool = False
    judged: tuple[int, int] = (0, 0)
    """The log's first position and recorded snapshot at the last judgement."""
    checkpoints: list[DurableCheckpoint] = field(default_factory=list)
    """Those that the last judgement has needed: two while the record is overwritten or its folder renamed."""

    def continues(self, position: int) -> bool:
        return self.log.positions.first - 1 <= position <= self.log.positions.last

    def would_adopt(self, chosen: Path) -> bool:
        """Return whether the log has the entry that a chosen generation's name gives, or begins just after it."""
        position, epoch = (int(each, 16) for each in chosen.name.split("-")[2:4])
        epochs = [each for each, start in self.log.positions.epochs if start <= position]
        return position == self.log.positions.first - 1 or (self.continues(position) and epochs[-1:] == [epoch])


class Durability:
    """Watches the two disks of a node, and passes each violation to `report`. `stores` has the stores' folders."""

    def __init__(
        self, disk: SimulatedDisk, store_disk: PowerCutDisk, stores: Path, report: Callable[[str], None]
    ) -> None:
        self._disk, self._store_disk, self._stores, self._report = disk, store_disk, stores, report
        self._log = DurableLog(disk)
        self._replicas: dict[int, _Replica] = {}
        self._snapshots: dict[str, DurableSnapshot] = {}
        self._damaged_snapshots: list[str] = []
        self.after_step: Callable[[], None] = lambda: None
        """Called after each operation, once it is judged."""
        # A copy of a disk shares a function, but would copy a bound method with all that it reaches.
        disk.changed = lambda path: (self._file_changed(path), self.after_step())
        store_disk.changed = lambda path: (self._store_changed(path), self.after_step())
        store_disk.lost = lambda path: self._store_changed(path, is_lost=True)
        self._file_changed("")

    def watches(self, disk: SimulatedDisk, store_disk: PowerCutDisk) -> bool:
        """Return whether these are its disks."""
        return disk is self._disk and store_disk is self._store_disk

    def bases(self, partition: int) -> set[str]:
        """Return which of "log", "snapshot" and "checkpoint" a replica has now."""
        replica, found = self._replicas[partition], set()
        if replica.continues(0):
            found.add("log")
        if any(self._snapshots_of(replica)):
            found.add("snapshot")
        with suppress(NoBaseError):
            self._read_checkpoints(replica)
            found.add("checkpoint")
        return found

    @property
    def has_whole_logs(self) -> bool:
        """Whether no replica needs any store."""
        return all(each.continues(0) for each in self._replicas.values())

    def check_pages(self) -> None:
        """Check what LMDB has written behind the disk's back. Call it at the end of a process."""
        for replica in self._replicas.values():
            self._leave_checkpoints(replica, [])
            self._judge(replica)

    def _file_changed(self, path: str) -> None:
        has_other_snapshots = False
        if self._log.is_current(path):
            self._log.read_frames()
        elif not path or path.startswith((LOG, SNAPSHOTS)):
            paths = self._disk.files()
            if any(each.startswith(SETTING_ASIDE) for each in paths):  # the next log is another node's
                self._log, self._replicas = DurableLog(self._disk), {}
                return
            self._log.read_names([each for each in paths if each.startswith(LOG)])
            has_other_snapshots = self._read_snapshots([each for each in paths if each.startswith(SNAPSHOTS)])
        else:
            return
        logged = self._log.replicas
        if has_other_snapshots or len(logged) != len(self._replicas) or not all(map(self._is_judged, logged.items())):
            self._follow_log()
            for replica in self._replicas.values():
                self._judge(replica)

    def _is_judged(self, logged: tuple[int, LocalReplica]) -> bool:
        replica, log = self._replicas.get(logged[0]), logged[1]
        return replica is not None and replica.log is log and replica.judged == _bounds(log)

    def _store_changed(self, path: Path, *, is_lost: bool = False) -> None:
        names = {path.name[:NAME_LENGTH], path.parent.name[:NAME_LENGTH]}
        is_of_all = path in (self._stores, self._stores.with_suffix(".next"), self._stores.parent)
        for replica in self._replicas.values():
            if is_of_all or replica.name in names or (replica.parent and replica.parent.name in names):
                replica.owes &= not is_lost
                if not is_lost:
                    self._judge(replica)

    def _follow_log(self) -> None:
        known, self._replicas = self._replicas, {}
        for partition, log in self._log.replicas.items():
            if (replica := known.get(partition)) is None or replica.log is not log:
                replica = _Replica(partition, log, f"{partition:016x}-{log.replica:016x}")
                replica.parent = next((each for each in self._replicas.values() if self._bore(each, replica)), None)
            self._replicas[partition] = replica

    def _bore(self, parent: _Replica, child: _Replica) -> bool:
        """Return whether the child's log begins after a seal in the parent's log, which names its replica."""
        payload = self._log.payload(parent.log, child.log.positions.first - 1)
        if not is_seal(payload) or self._log.is_damaged:
            return False
        founder = decode_seal(payload).founder(parent.log.replica)
        return founder is not None and child.log.replica in founder.children

    def _read_snapshots(self, paths: list[str]) -> bool:
        """Find the whole snapshots among these files, and return whether anything has changed."""
        before, self._snapshots = (self._snapshots, self._damaged_snapshots), {}
        self._damaged_snapshots = [path[len(SNAPSHOTS) :] for path in paths if self._disk.is_damaged(path)]
        for stem in (path.removesuffix(".manifest") for path in paths if path.endswith(".manifest")):
            manifest, data = self._disk.durable(f"{stem}.manifest"), self._disk.durable(f"{stem}.data")
            if manifest is not None and data is not None:
                known = before[0].get(name := stem[len(SNAPSHOTS) :])
                with suppress(NoBaseError):
                    self._snapshots[name] = (
                        known if known and known.is_in(manifest, data) else DurableSnapshot(manifest, data)
                    )
        return before != (self._snapshots, self._damaged_snapshots)

    def _judge(self, replica: _Replica) -> None:
        is_just_recorded = replica.judged[1] != replica.log.snapshot_position
        replica.judged = _bounds(replica.log)
        if self._is_damaged(replica):
            replica.owes, replica.checkpoints = False, []
            return
        try:
            replica.owes |= self._find_base(replica, is_just_recorded=is_just_recorded)
        except NoBaseError as error:
            replica.checkpoints = []
            if (parent := replica.parent) is not None and self._covers_children(parent):
                # A child of a parent that came from a peer without its items begins empty, and awaits a peer's copy.
                replica.owes |= not any(each.is_released for each in self._snapshots_of(parent))
            elif parent is not None and not parent.owes and self._is_here(parent):
                replica.owes = False  # it has relied on a parent that is damaged
            else:
                self._fail(replica, error)

    def _find_base(self, replica: _Replica, *, is_just_recorded: bool) -> bool:
        """Return whether the replica's base is meant to last. Raises NoBaseError.

        A download may yet fail its verification, until the log records it.
        """
        snapshots = list(self._snapshots_of(replica))
        if replica.continues(0) or snapshots:
            self._leave_checkpoints(replica, [])
            is_own = any(each.taken_by == replica.log.replica for each in snapshots)
            return replica.continues(0) or is_own or is_just_recorded
        self._leave_checkpoints(replica, self._read_checkpoints(replica))
        return True

    def _covers_children(self, parent: _Replica) -> bool:
        if not self._is_here(parent) or self._is_damaged(parent):
            return False
        if parent.continues(0) or not all(each.is_released for each in self._snapshots_of(parent)):
            return True
        with suppress(NoBaseError):
            if not any(each.is_released for each in self._read_checkpoints(parent)):
                return True
        return parent.parent is not None and self._covers_children(parent.parent)

    def _is_here(self, replica: _Replica) -> bool:
        return self._replicas.get(replica.partition) is replica

    def _is_damaged(self, replica: _Replica) -> bool:
        has_damaged_snapshot = any(name.startswith(replica.name) for name in self._damaged_snapshots)
        # No trimming goes beyond the recorded position, so these entries were in a frame that was damaged.
        has_lost_frames = replica.log.positions.first - 1 > replica.log.snapshot_position and self._log.is_damaged
        disk = self._store_disk
        has_damaged_store = disk.has_damage and any(
            each and disk.is_damaged(each / "data.mdb") for each in self._generations(replica)
        )
        return has_damaged_snapshot or has_lost_frames or has_damaged_store

    def _snapshots_of(self, replica: _Replica) -> Iterator[DurableSnapshot]:
        """Yield the snapshots that are bases. A start deletes a download that the log does not record."""
        log = replica.log
        for name, each in self._snapshots.items():
            is_installed = each.taken_by == log.replica or each.position <= log.snapshot_position
            if name.startswith(replica.name) and is_installed and replica.continues(each.position):
                yield each

    def _generations(self, replica: _Replica) -> list[Path | None]:
        """Return the present folder of each generation that a start may use after a cut. None: it may find none."""
        found = []
        for layout in self._store_disk.layouts(replica.name):
            chosen = [each for each in layout if each.parent != self._stores and replica.would_adopt(each)]
            used = max(chosen, key=lambda each: each.name.rpartition("-")[2], default=self._stores / replica.name)
            found.append(layout.get(used))
        return list(dict.fromkeys(found))

    def _read_checkpoints(self, replica: _Replica) -> list[DurableCheckpoint]:
        """Return the checkpoints of the synced and the present record, since a cut may leave either."""
        disk, found = self._store_disk, []
        for folder in self._generations(replica):
            synced = folder and disk.durable(folder / "checkpoint")
            if not (folder and synced and (present := (folder / "checkpoint").read_bytes())):
                raise NoBaseError("it has no durable checkpoint")
            is_durable = disk.durable(data := folder / "data.mdb") is not None
            in_place = [each for each in replica.checkpoints if is_durable and self._is_in_place(each)]
            records = dict.fromkeys((synced, present))
            known = {each.record: each for each in in_place if each.path == data}
            found += [known.get(each) or DurableCheckpoint.read(disk, data, each) for each in records]
        for each in found:
            if not each.is_relied_on:
                raise NoBaseError("its checkpoint is optional, so a crash loop would discard it")
            if not replica.continues(each.position):
                raise NoBaseError(f"its checkpoint is at position {each.position}")
        return found

    def _leave_checkpoints(self, replica: _Replica, needed: list[DurableCheckpoint]) -> None:
        """Check that the checkpoints which have served until now have kept their pages all the while."""
        left, replica.checkpoints = replica.checkpoints, needed
        for each in left:
            if each not in needed and self._is_in_place(each):
                try:
                    each.check_pages()
                except NoBaseError as error:
                    self._fail(replica, error)

    def _is_in_place(self, checkpoint: DurableCheckpoint) -> bool:
        """Return whether the checkpoint's file still exists, and follow its renames."""
        if (path := self._store_disk.path_of(checkpoint.inode)) is not None:
            checkpoint.path = path
        return path is not None and path.exists()

    def _fail(self, replica: _Replica, error: NoBaseError) -> None:
        owed, replica.owes = replica.owes, False
        if owed and not _answers_only_for_its_log(replica, self._catalog):
            positions = replica.log.positions
            self._report(
                f"a power cut would lose partition {replica.partition}: its log goes from {positions.first} to "
                f"{positions.last}, and {error}"
            )

    def _catalog(self) -> Topology:
        """Return the saved catalog, without a call that a fault could strike."""
        copy: Disk = SimulatedDisk()
        copy.make_directory("data")
        inode = self._disk._durable_names.get(f"data/{FILE_NAME}")
        copy.open(f"data/{FILE_NAME}", create=True).write_at(0, bytes(inode.durable) if inode else b"")
        return load_catalog(copy, "data")


def _bounds(log: LocalReplica) -> tuple[int, int]:
    return log.positions.first, log.snapshot_position


def _answers_only_for_its_log(replica: _Replica, catalog: Callable[[], Topology]) -> bool:
    """Return whether it is a log replica, or whether the saved catalog orders its drop."""
    number = replica.log.replica
    if any(Membership.decode(each).is_log_only(number) for _, each in replica.log.positions.memberships):
        return True
    topology = catalog()
    record = topology.partition(replica.partition)
    if record is None and replica.parent is not None:
        record = topology.partition(replica.parent.partition)
    if record is None:
        return False
    is_dropped = record.state is PartitionState.DROPPED or any(each.replica == number for each in record.dropping)
    return is_dropped or is_log_only(record, number)
