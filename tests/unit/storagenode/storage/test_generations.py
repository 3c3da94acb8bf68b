"""A start finds one whole generation of a store, whichever step a power cut or a kill has ended."""

import errno
import threading
from contextlib import closing, suppress
from functools import partial
from itertools import count
from random import Random

import pytest

from tests.support.builders.stores import ScratchStores, scratch_stores
from tests.support.power_cuts import PowerCutDisk
from tests.support.scratch import scratch_folder
from tests.unit.storagenode.storage.copies import fill
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.replication.effects import HardState
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.storage.checkpoints.record import roll_back
from trizone.storagenode.storage.custody import Custody
from trizone.storagenode.storage.store import StoreFull
from trizone.storagenode.storage.store_folder import StoreFolder

IDS = 1, 2
CUTS = {
    "kill": lambda _disk: None,
    "no name survives": lambda disk: disk.drop_unsynced(keeps_names=False),
    "every name survives": lambda disk: disk.drop_unsynced(keeps_names=True),
    **{f"mixture {seed}": lambda disk, seed=seed: disk.cut_power(Random(seed)) for seed in range(3)},
}


class Killed(BaseException):
    pass


class Node:
    """A store with a checkpoint at position 1, and a new generation at `position`."""

    def __init__(self, position=2):
        self.folder = scratch_folder()
        self.disk = PowerCutDisk(self.folder / "partitions")
        self.stores = self.new_process()
        self.store = self.stores.open(*IDS)
        fill(self.store, 0, 10)
        self.take_checkpoint()
        self.generation = self.stores.stage(*IDS)
        staged = self.generation.open_empty()
        for first in range(position):
            fill(staged, 100 + first, 1)

    def new_process(self):
        return ScratchStores(self.disk, f"{self.folder}/partitions", f"{self.folder}/trash", lambda: 0.0)

    def take_checkpoint(self):
        self.store.checkpoints.begin(self.store.applied())()

    def replace(self):
        self.generation.swap(self.store)
        self.take_checkpoint()
        self.stores.delete_unused()

    def close(self):
        self.generation.keep()
        self.generation.discard()
        self.store.close()

    def start(self, is_continued=lambda _: True):
        """Return whether the new generation is in use."""
        stores = self.new_process()
        stores.clear_staged()
        stores.adopt(is_continued)
        assert stores.roll_back(*IDS)
        assert not stores.structural_damage(*IDS)
        assert not self.other_folders()
        with closing(stores.open(*IDS)) as store:
            assert store.checkpoints.base_position == store.applied().position
            return b"000100" in dict(store.scan(b"", b""))

    def other_folders(self):
        return sorted(path.parent.name for path in self.folder.glob("partitions.*/*"))

    def dies_in(self, work, calls):
        """Kill the process after so many of the work's calls to the disk, and return whether it had more."""
        left = count(calls, -1)

        def before(_operation, _path):
            if next(left) <= 0:
                raise Killed

        self.disk.before = before
        try:
            with suppress(Killed):
                work()
                return False
            return True
        finally:
            self.disk.before = lambda _operation, _path: None


@pytest.mark.parametrize("cut", CUTS)
def test_a_start_finds_a_whole_generation_after_any_step_and_the_new_one_once_the_log_may_be_released(cut):
    outcomes = []
    for calls in count():
        node = Node()
        has_died = node.dies_in(node.replace, calls)
        base_position = node.store.checkpoints.base_position
        node.close()
        CUTS[cut](node.disk)
        outcomes.append(node.start())
        assert outcomes[-1] or base_position < 2
        if not has_died:
            break
    assert (outcomes[0], outcomes[-1]) == (False, True)


@pytest.mark.parametrize("cut", CUTS)
def test_a_start_that_is_interrupted_keeps_the_chosen_generation(cut):
    for calls in count():
        node = Node()
        node.generation.choose()
        node.close()
        has_died = node.dies_in(node.start, calls)
        CUTS[cut](node.disk)
        assert node.start()
        if not has_died:
            break


def test_a_chosen_generation_that_the_log_does_not_continue_is_deleted():
    node, asked = Node(position=3), []
    node.generation.choose()
    node.close()
    assert not node.start(asked.append)
    assert [(each.ids, each.position, each.epoch) for each in asked] == [(IDS, 3, 2)]
    assert not (node.folder / "trash").exists()


def test_it_goes_to_the_trash_if_its_replica_has_no_other():
    node = Node()
    node.generation.choose()
    node.close()
    (stores := node.new_process()).discard(*IDS)
    assert stores.existing() == [IDS]
    stores.adopt(lambda _: False)
    assert (stores.existing(), len(list(node.folder.glob("trash/*/data.mdb")))) == ([], 1)


@pytest.mark.parametrize("damage", [b"", b"flipped"])
@pytest.mark.parametrize("is_recorded", [False, True])
def test_a_chosen_generation_with_a_damaged_record_does_not_cost_the_former_one(is_recorded, damage, caplog):
    node = Node()
    node.generation.choose()
    node.close()
    next(node.folder.glob("partitions.next/*/checkpoint")).write_bytes(damage)
    found = RecoveredReplica(*IDS, (), HardState(2, 0), 2, 2 if is_recorded else 1, 2, 2, ((2, 2),))
    Custody(stores := node.new_process(), log=None).adopt_generations({IDS[0]: found})
    (trashed,) = node.folder.glob("trash/*")
    assert (stores.roll_back(*IDS), roll_back(node.disk, str(trashed))) == (not is_recorded, is_recorded)
    assert not node.other_folders()
    assert "damaged" in caplog.text


@pytest.mark.parametrize("place", ["partitions", "partitions.next", "partitions.staged"])
@pytest.mark.parametrize("name", [".DS_Store", "1-2-3", f"{1:016x}-{2:016x}.bak"])
def test_a_stray_file_does_not_stop_a_start(place, name):
    node = Node()
    node.generation.choose()
    node.close()
    node.disk.open(f"{node.folder}/{place}/{name}", create=True).close()
    (stores := node.new_process()).clear_staged()
    stores.adopt(lambda _: True)
    assert stores.existing() == [IDS]
    with closing(stores.open(*IDS)) as store:
        assert store.applied().position == 2


@pytest.mark.parametrize("is_kept", [False, True])
def test_a_chosen_generation_is_deleted_unless_the_log_is_about_to_record_it(is_kept):
    node = Node()
    node.generation.choose()
    if is_kept:
        node.generation.keep()
    node.generation.discard()
    node.store.close()
    node.disk.drop_unsynced(keeps_names=False)
    assert node.start() == is_kept


@pytest.mark.parametrize("is_chosen", [False, True])
def test_a_store_in_doubt_returns_to_the_generation_that_a_start_would_use(is_chosen):
    node = Node()
    if is_chosen:
        node.generation.choose()
    node.generation.swap(node.store)
    node.close()
    with closing(node.stores.reopen(*IDS)) as store:
        assert store.applied().position == (2 if is_chosen else 1)
    node.stores.delete_unused()
    assert not node.other_folders()


def test_the_base_stays_the_former_generations_until_the_renames_have_succeeded():
    def refuse(operation, path):
        if operation == "rename" and path.parent.name == "partitions.next":
            raise OSError(errno.ENOSPC, "full")

    node = Node(position=1)
    node.generation.swap(node.store)
    fill(node.store, 200, 1)
    node.disk.before, checkpoints = refuse, node.store.checkpoints
    with pytest.raises(StoreFull):
        node.take_checkpoint()
    assert (checkpoints.base_position, checkpoints.is_settled, checkpoints.is_unsaved) == (1, False, True)
    assert node.stores.exists(*IDS)
    node.disk.before = lambda _operation, _path: None
    fill(node.store, 300, 1)
    node.take_checkpoint()
    assert (checkpoints.base_position, checkpoints.is_settled, node.stores.has_unused) == (3, True, True)
    node.close()
    assert node.start()


def test_a_late_checkpoint_of_the_former_generation_leaves_the_new_one_alone():
    node = Node()
    fill(node.store, 10, 1)
    finish = node.store.checkpoints.begin(node.store.applied())
    node.replace()
    finish()
    node.close()
    assert node.start()


def test_a_folder_is_not_renamed_while_another_thread_opens_its_file(tmp_path):
    (tmp_path / "first").mkdir()
    (tmp_path / "first/data.mdb").touch()
    folder, disk = StoreFolder(str(tmp_path / "first")), LocalDisk()
    renaming = threading.Thread(target=partial(folder.rename, disk, str(tmp_path / "second")))

    def open_slowly(path):
        renaming.start()
        renaming.join(0.02)
        return disk.open(path)

    folder.open_data(open_slowly).close()
    renaming.join()
    folder.open_data(disk.open).close()
    folder.close()
    with pytest.raises(FileNotFoundError):
        folder.open_data(disk.open)


def test_pages_that_are_never_written_stay_holes():
    generation = scratch_stores().stage(*IDS)
    generation.write_at(8192, b"page")
    assert generation.read_at(8190, 10) == b"\0\0page"
    generation.discard()


def test_a_former_generation_that_cannot_be_deleted_holds_up_neither_others_nor_a_start(caplog):
    node = Node()
    (next(node.folder.glob("partitions/*")) / "read-only").mkdir()
    remove_tree = node.disk.remove_tree

    def refusing(path):
        if list((node.folder / path).rglob("read-only")):
            raise PermissionError(errno.EACCES, "Permission denied")
        remove_tree(path)

    node.disk.remove_tree = refusing
    node.replace()
    node.generation.keep()
    node.generation = node.stores.stage(*IDS)
    fill(node.generation.open_empty(), 100, 1)
    node.replace()
    node.close()
    assert node.other_folders() == ["partitions.staged"]
    assert len([each for each in caplog.messages if "by hand" in each]) == 1

    stores = node.new_process()
    stores.clear_staged()
    stores.adopt(lambda _: True)
    assert stores.has_unused
    next(node.folder.rglob("read-only")).rmdir()
    stores.delete_unused()
    assert not stores.has_unused
    assert not node.other_folders()
