"""Whatever an older release has left of a small store, a start gives it a checkpoint that its log continues."""

import errno
from contextlib import closing
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.support.old_snapshots import as_former_record, keep_snapshot, store_snapshot
from tests.support.power_cuts import PowerCutDisk
from tests.support.simulated.disk import SimulatedDisk
from trizone.migration.old_stores import convert_stores
from trizone.migration.snapshot_folder import SnapshotFolder
from trizone.replication.effects import HardState
from trizone.storagenode.core.store_errors import StoreError
from trizone.storagenode.log.node_log import RecoveredReplica
from trizone.storagenode.replicas.health import WHOLE, Damage, Found, HealthState, Unchecked, step
from trizone.storagenode.replicas.health_file import load_healths, save_healths
from trizone.storagenode.storage.checkpoints.record import CheckpointKind
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.stop_files import LastStop
from trizone.storagenode.storage.store import Applied, WriteBatch

IDS = PARTITION, REPLICA = 7, 901
PEER = 902
FOLDERS = ("partitions", "trash")
FOUND = RecoveredReplica(
    partition=PARTITION,
    replica=REPLICA,
    memberships=(),
    hard_state=HardState(2, 0),
    snapshot_epoch=2,
    snapshot_position=20,
    first_position=15,
    last_position=30,
    epochs=((2, 15),),
)
CLEAN, KILL, CUT, LOOP = LastStop.CLEAN, LastStop.PROCESS_CRASHED, LastStop.MACHINE_CRASHED, LastStop.KEEPS_CRASHING


def write(store, position):
    store.write(WriteBatch(Applied(position, 2), {b"key": b"%d" % position}))


class OldNode:
    """A folder as release 0.7.0 leaves it, whose log has the entries from 15 to 30."""

    def __init__(self, folder):
        self.disk, self.store_disk = SimulatedDisk(), PowerCutDisk(folder / "partitions")
        self.disk.make_directory("data")
        self.stores = LmdbStores(self.store_disk, f"{folder}/partitions", f"{folder}/trash", lambda: 0.0)

    def keep_store(self, position, checkpoint=0, *, is_relied_on=False):
        with closing(self.stores.open(*IDS)) as store:
            self.data, record = (Path(store.folder.path, name) for name in ("data.mdb", "checkpoint"))
            if checkpoint:
                write(store, checkpoint)
                store.checkpoints.begin(store.applied())()
            write(store, position)
        if checkpoint and not is_relied_on:
            record.write_bytes(as_former_record(record.read_bytes()))

    def keep_snapshot(self, position, taken_by=REPLICA, *, packed=True):
        generation = self.stores.stage(PARTITION, taken_by)
        write(store := generation.open_empty(), position)
        snapshot = store_snapshot(store, PARTITION, taken_by, packed=packed)
        generation.discard()
        return keep_snapshot(self.disk, "data", REPLICA, *snapshot)

    def tear_store(self):
        self.data.write_bytes(b"?" * 8192 + self.data.read_bytes()[8192:])

    def note_damage(self, *faults):
        health = WHOLE
        for fault in faults:
            health = step(health, Found(fault, "a test says so"))
        save_healths(self.disk, "data", {REPLICA: health})

    def convert(self, stop, *, checks_pages=False):
        """Return the position of the checkpoint that the store has afterwards, or 0."""
        self.stores.clear_staged()
        convert_stores(self.disk, "data", self.stores, {PARTITION: FOUND}, stop, checks_pages=checks_pages)
        if self.stores.checkpoint_kind(*IDS) is not CheckpointKind.INTACT or not self.stores.roll_back(*IDS):
            return 0
        with closing(self.stores.open(*IDS)) as store:
            assert store.get(b"key") == b"%d" % store.applied().position
            return store.applied().position


@pytest.fixture
def node(tmp_path):
    return OldNode(tmp_path)


@pytest.mark.parametrize(
    ("checkpoint", "stop", "position"),
    [
        *[(each, stop, 28) for each in (0, 10, 25) for stop in (CLEAN, KILL, LastStop.KEEPS_BEING_KILLED)],
        (25, CUT, 25),
        (10, CUT, 20),
        (0, CUT, 20),
        *[(each, LOOP, 20) for each in (0, 10, 25)],
    ],
)
def test_a_store_is_judged_as_its_release_did_and_again_changes_nothing(node, checkpoint, stop, position):
    node.keep_store(28, checkpoint)
    node.keep_snapshot(20)
    assert [node.convert(stop), node.convert(KILL), node.convert(CUT)] == [position] * 3


@pytest.mark.parametrize("packed", [False, True])
@pytest.mark.parametrize("loss", ["torn", "missing", "empty"])
def test_a_store_that_a_power_cut_has_destroyed_comes_from_the_newest_snapshot(node, loss, packed):
    if loss == "torn":
        node.keep_store(28)
        node.tear_store()
    elif loss == "empty":
        node.stores.open(*IDS).close()
    for position in (17, 20):
        node.keep_snapshot(position, packed=packed)
    assert node.convert(CUT) == 20
    assert not node.stores.has_unused


@pytest.mark.parametrize(("checkpoint", "position"), [(25, 25), (10, 20)])
def test_a_large_store_returns_to_its_checkpoint_unless_its_log_has_left_it_behind(node, checkpoint, position):
    node.keep_store(28, checkpoint, is_relied_on=True)
    node.keep_snapshot(20, PEER)
    assert node.convert(KILL) == position


def test_an_old_record_is_replaced_also_without_a_snapshot(node):
    node.keep_store(28, 10)
    assert node.convert(CLEAN) == 28


def test_a_download_that_the_log_does_not_record_is_not_used(node):
    node.keep_snapshot(20)
    node.keep_snapshot(29, PEER)
    assert node.convert(CUT) == 20


def test_a_snapshot_beyond_the_log_shows_in_the_store_so_that_the_start_notices_the_loss(node):
    node.keep_store(28, 25)
    node.keep_snapshot(31)
    assert node.convert(CUT) == 31


def test_a_store_that_only_awaits_its_verification_does_not_give_way_to_a_snapshot(node):
    node.keep_store(28)
    node.keep_snapshot(20)
    save_healths(node.disk, "data", {REPLICA: step(WHOLE, Unchecked("it has no page table"))})
    assert node.convert(CLEAN) == 28


@pytest.mark.parametrize(
    ("faults", "position"),
    [((Damage.ROW,), 20), ((Damage.STORE,), 20), ((Damage.ROW, Damage.SNAPSHOT), 28), ((Damage.DIVERGED,), 28)],
)
def test_a_damaged_store_gives_way_to_a_snapshot_that_may_be_better(node, faults, position):
    node.keep_store(28)
    node.keep_snapshot(20)
    node.note_damage(*faults)
    assert node.convert(CLEAN) == position


@pytest.mark.parametrize("checks_pages", [False, True])
def test_a_store_that_cannot_be_opened_comes_from_its_snapshot_and_replays_even_after_a_clean_stop(node, checks_pages):
    node.keep_store(28)
    node.tear_store()
    node.keep_snapshot(20)
    assert node.convert(CLEAN, checks_pages=checks_pages) == 20
    health = load_healths(node.disk, "data")[REPLICA]
    assert (health.state, health.replay_to) == (HealthState.REPLAYING, (2, 30))


@pytest.mark.parametrize(("older", "position"), [(17, 17), (10, 0)])
def test_a_damaged_snapshot_costs_no_store_and_an_older_one_is_tried(node, older, position):
    node.keep_store(28)
    node.keep_snapshot(older)
    node.disk.flip_bit(node.keep_snapshot(20), 40)
    content = node.data.read_bytes()
    assert node.convert(LOOP) == position
    assert position or node.data.read_bytes() == content


@pytest.mark.parametrize("code", [errno.EIO, errno.EMFILE, errno.ENOSPC])
def test_an_error_of_the_disk_at_any_call_stops_the_start_and_the_next_one_succeeds(tmp_path, code):
    calls, has_failed = 0, True
    while has_failed:
        node, left = OldNode(tmp_path / str(calls)), iter(range(calls))
        node.keep_store(28, 10)
        node.keep_snapshot(20)
        failures = [OSError(code, "for now")]

        def fail(*_, left=left, failures=failures):
            if next(left, None) is None and failures:
                raise failures.pop()

        try:
            with patch.object(node.store_disk, "before", fail):
                convert_stores(node.disk, "data", node.stores, {PARTITION: FOUND}, CUT, checks_pages=False)
        except OSError, StoreError:
            node.stores = LmdbStores(node.store_disk, *(f"{tmp_path}/{calls}/{each}" for each in FOLDERS), lambda: 0.0)
            node.stores.clear_staged()
            node.stores.adopt(lambda _: True)
        else:  # the start goes on, and deletes the snapshot
            assert SnapshotFolder(node.disk, "data").delete()
        assert node.convert(CUT) == 20, f"after an error in call {calls}"
        calls, has_failed = calls + 1, not failures
    assert calls > 10


def test_a_snapshot_that_cannot_be_read_stops_the_start(node):
    node.keep_snapshot(20)
    node.disk.fault = lambda call, path: OSError(errno.EIO, "for now") if call == "read" and ".data" in path else None
    with pytest.raises(OSError, match="for now"):
        node.convert(CUT)
    node.disk.fault = None
    assert node.convert(CUT) == 20
