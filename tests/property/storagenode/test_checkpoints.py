"""Real LMDB files return to their checkpoints after power cuts that drop and reorder unsynced sectors."""

import errno
import tempfile
from contextlib import ExitStack, closing, nullcontext, suppress
from itertools import product
from pathlib import Path
from random import Random
from unittest.mock import patch

import pytest

from tests.support.mutants.patches import edited, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.power_cuts import PowerCutDisk
from tests.support.stored_rows import stored_rows
from trizone.storagenode.storage import layout, lmdb_environment
from trizone.storagenode.storage.checkpoints import record
from trizone.storagenode.storage.checkpoints.keeping import Checkpoints
from trizone.storagenode.storage.lmdb_stores import LmdbStores
from trizone.storagenode.storage.store import Applied, StoreFull, WriteBatch

IDS = (1, 1)
STEPS = ("take", "resize", "compact", "kill")


class Killed(BaseException):
    pass


def item(random):
    """Some need overflow pages."""
    return random.randbytes(random.choice((40, 40, 900, 900, 5000, 20_000)))


def raw_items(store):
    with closing(store._environment.scan(lambda reading: reading.rows_between(layout.ITEM, b"\xff"))) as rows:
        return {key[1:]: value for key, value in rows if key.startswith(layout.ITEM)}


class Machine:
    """One store, what it held at each position, and the position that it must reach after a power cut."""

    def __init__(self, folder, seed):
        self.random = Random(seed)
        self.disk = PowerCutDisk(folder / "partitions")
        self.stores = LmdbStores(self.disk, f"{folder}/partitions", f"{folder}/trash", lambda: 0.0)
        self.store = self.stores.begin(*IDS)
        self.store.persist()
        self.states, self.promised, self.unfinished = {0: {}}, None, []
        self.rolled_back, self.lacks_table = 0, False

    def write(self):
        random, position = self.random, self.store.applied().position
        keys = [b"%03d" % random.randrange(120) for _ in range(random.choice((1, 3, 30)))]
        deletes = random.choice((0.1, 0.1, 0.9))
        changes = {key: None if random.random() < deletes else item(random) for key in keys}
        self.states[position + 1] = {key: value for key, value in (self.states[position] | changes).items() if value}
        self.store.write(WriteBatch(Applied(position + 1), changes))
        if random.random() < 0.3:
            self.disk.observe()

    def abort(self):
        with pytest.raises(ValueError, match="key is longer"):
            self.store.write(WriteBatch(self.store.applied(), {b"001": b"x" * 5000, b"z" * 5000: b"x" * 40}))

    def begin(self):
        self.unfinished.append((self.store.checkpoints.begin(), self.store.applied().position))

    def finish(self):
        if self.unfinished:
            (finish, position), checkpoints = self.unfinished.pop(0), self.store.checkpoints
            taken = checkpoints.taken
            finish()
            if checkpoints.taken > taken:
                self.promised, self.lacks_table = position, False

    def take(self):
        self.unfinished.clear()
        self.begin()
        self.finish()
        assert self.store.checkpoints.is_current

    def resize(self):
        environment = self.store._environment
        environment._resize(environment.map_bytes + (1 << 20))

    def compact(self):
        """The new generation serves at once, and its first checkpoint chooses it."""
        self.unfinished.clear()
        with ExitStack() as stack:
            generation = self.stores.stage(*IDS)
            stack.callback(generation.discard)
            generation.append_rows(sorted(stored_rows(self.store).items()))
            generation.open().prove()
            generation.swap(self.store)
        self.take()
        self.stores.delete_unused()

    def fill_disk(self):
        def refuse(operation, _path):
            if operation == "write":
                raise OSError(errno.ENOSPC, "full")

        with patch.object(self.disk, "before", refuse), pytest.raises(StoreFull):
            self.store.checkpoints.begin()()

    def kill(self):
        self.lacks_table |= not self.store.checkpoints.is_current  # unlike a node, it goes on beyond its checkpoint
        self.store.close()
        self.unfinished.clear()
        self.stores.clear_staged()
        self.stores.adopt(lambda _: True)
        position, self.store = self.store.applied().position, self.stores.open(*IDS)
        assert self.store.applied().position >= position
        self.store.prove()

    def cut_power(self):
        self.store.close()
        self.unfinished.clear()
        self.disk.cut_power(self.random)
        self.stores.clear_staged()
        self.stores.adopt(lambda _: True)
        if self.stores.roll_back(*IDS):
            assert self.stores.structural_damage(*IDS) == ""
            self.rolled_back += 1
        else:
            assert self.promised is None, "a checkpoint is lost"
            self.stores.discard(*IDS)
        self.store = self.stores.open(*IDS)
        assert self.store.applied().position >= (self.promised or 0)
        assert self.store.is_proved or self.lacks_table, "a page table is lost"
        self.store.prove()
        assert raw_items(self.store) == self.states[self.store.applied().position]

    def die_in(self, step, calls):
        """The process dies after so many of the step's calls to the disk. Returns whether the step had more."""

        def count(_operation, _path):
            nonlocal calls
            if (calls := calls - 1) < 0:
                self.disk.observe()
                raise Killed

        with patch.object(self.disk, "before", count), suppress(Killed):
            getattr(self, step)()
        return calls < 0

    def interrupt(self):
        self.die_in(self.random.choice(STEPS), self.random.randrange(6))
        self.random.choice((self.kill, self.cut_power))()

    def run(self, steps):
        weights = {self.write: 14, self.take: 3, self.begin: 2, self.finish: 2, self.cut_power: 2, self.interrupt: 3}
        weights |= dict.fromkeys((self.abort, self.resize, self.compact, self.fill_disk, self.kill), 1)
        try:
            for step in self.random.choices(list(weights), list(weights.values()), k=steps):
                step()
        finally:
            self.store.close()
        return self.rolled_back


@pytest.fixture(autouse=True)
def _roots_prove_nothing():
    """The record's check of the root pages is against damage, and must not hide a broken rule."""
    with patch.object(record, "read_roots", lambda *_: b""):
        yield


@pytest.mark.parametrize("seed", [*range(2), *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 30))])
def test_a_store_returns_to_a_state_no_older_than_its_checkpoint(tmp_path, seed):
    assert Machine(tmp_path, seed).run(200)


def die_everywhere(folder, seed):
    for step, restarts in product(STEPS, (False, True)):
        calls, has_more = 0, True
        while has_more:
            machine = Machine(folder / f"{step}-{restarts}-{calls}", f"{seed}-{step}-{calls}")
            try:
                for each in ["write"] * 4 + ["take"] + ["write"] * 4:
                    getattr(machine, each)()
                has_more, calls = machine.die_in(step, calls), calls + 1
                for each in ["kill"] * restarts + ["write"] * 6 * (restarts or not has_more) + ["cut_power"]:
                    getattr(machine, each)()
            finally:
                machine.store.close()


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 10))])
def test_a_process_may_die_before_any_call_to_the_disk(tmp_path, seed):
    die_everywhere(tmp_path, seed)


@pytest.mark.slow
def test_a_transaction_that_spills_pages_leaves_the_checkpoint_alone(tmp_path):
    """LMDB writes dirty pages early once a transaction has 131,072 of them."""
    machine = Machine(tmp_path, 1)
    for _ in range(20):
        machine.write()
    machine.take()
    path = tmp_path / "partitions" / f"{1:016x}-{1:016x}" / "data.mdb"
    before = path.stat().st_size

    def spill(writing):
        for key in machine.states[20]:
            writing.put(layout.ITEM + key, bytes(900))
        for number in range(135_000):
            writing.put(b"z%07d" % number, bytes(2100))
        raise Killed

    with pytest.raises(Killed):
        machine.store._environment.write(spill, lambda: None)
    assert path.stat().st_size > before + (32 << 20)
    machine.store.close()
    assert machine.stores.roll_back(*IDS)
    assert machine.stores.structural_damage(*IDS) == ""
    with closing(machine.stores.open(*IDS)) as store:
        assert raw_items(store) == machine.states[20]


def _ended_early(begin):
    def begun(self, *applied):
        self._release()
        return begin(self, *applied)

    return begun


class _NoPin:
    def __init__(self, pin):
        self.id = pin.id().__int__
        pin.abort()

    def abort(self):
        pass


def _run_all(seed, _):
    with tempfile.TemporaryDirectory() as folder:
        die_everywhere(Path(folder, "each"), seed)
        Machine(Path(folder, "random"), seed).run(200)


DAMAGED = "in cut_power: .*(structural_damage|raw_items)"
MUTANTS = Mutants(_run_all, seeds=range(20))
MUTANTS.add(
    "no pin",
    None,
    DAMAGED,
    replaced(lmdb_environment.Environment, "_pin", lambda self: _NoPin(self._file.begin())),
    replaced(Checkpoints, "require_pin", lambda *_: None),  # or the first write would notice
)
MUTANTS.add(
    "the old pin ends before the new record",
    None,
    DAMAGED,
    replaced(Checkpoints, "begin", _ended_early(Checkpoints.begin)),
)
MUTANTS.add("no sync of the file", None, DAMAGED, replaced(Checkpoints, "_sync_file", lambda _: None))
MUTANTS.add("no sync of the names", None, "a checkpoint is lost", replaced(Checkpoints, "sync_names", lambda _: None))
_RESUMED = "self.recorded = self._pin.id()"
MUTANTS.add(
    "no new pin after a kill", None, DAMAGED, edited(Checkpoints, "resume", _RESUMED, f"{_RESUMED}; self._release()")
)
MUTANTS.add(
    "a resize ends the pin", None, DAMAGED, replaced(Checkpoints, "unpinned", lambda self: nullcontext(self.close()))
)
MUTANTS.add("the meta pages stay", None, DAMAGED, replaced(record, "write_metas", lambda *_: None))


MUTANTS.add(
    "the record of a killed process counts as durable",
    None,
    DAMAGED,
    edited(Checkpoints, "resume", "write_record(self._disk, self._folder.path, found)", "pass"),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
