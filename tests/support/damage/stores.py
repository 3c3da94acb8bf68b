"""Damages a store with every kind of row, reads all of it, and compares the answers with those of a model."""

import os
import resource
import shutil
import signal
import traceback
from contextlib import closing
from functools import partial
from itertools import islice
from random import Random

from tests.support.damage.pages import Pages, damaged, put_back
from tests.support.stored_rows import deflated_keys
from tests.support.walks import verified
from trizone.cluster.lmdb.meta import PageFault
from trizone.cluster.lmdb.structure import structural_damage
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.cluster.system.page_cache import SEES_PAGE_CACHE
from trizone.dynamo import codec
from trizone.dynamo.change import encode_change
from trizone.storagenode.core.store_errors import DAMAGE
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.checkpoints.record import roll_back
from trizone.storagenode.storage.integrity.checked_file import matches_saved_table
from trizone.storagenode.storage.large_stores import LargeStores
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.paging.probe import RowProbe
from trizone.storagenode.storage.row_sums import verify_row
from trizone.storagenode.storage.store import Applied, WriteBatch

OUTCOMES = ("harmless", "repaired", "wrong")
WRITES, OLDER = 24, 16
KEYS = sorted(Random(number).randbytes(16) + b"k" * 150 for number in range(240))
"""Long keys give a small tree three levels."""


def batch_at(position, padding=b""):
    random, batch = Random(position), WriteBatch(Applied(position * 5, 1))
    for number, key in enumerate(random.sample(KEYS, 20)):
        body = random.randbytes(5000 if random.random() < 0.03 else 100) + padding
        batch.items[key] = stored = codec.encode(key, body, (0, 0, len(body), position, position))
        if number < 3:
            batch.changes.append((position * 5, number, encode_change(key, b"", stored, 0)))
    key = KEYS[position]
    batch.rows[layout.pending_key(key)] = batch.rows[layout.token_key(key[:16])] = layout.checked(b"%d" % position)
    batch.rows[layout.tombstone_key(key)] = codec.encode(key, b"", (codec.TOMBSTONE, 0, 0, position, position))
    batch.collections[key[:16]], batch.meta[b"name %d" % (position % 3)] = position, b"%d" % position
    batch.set_operation_ids(position, [position], [position * 5])
    return batch


def row(key, store):
    if (value := store.row(key)) is not None:
        verify_row(key, value)
    return value


def page(start, end, reverse, store):
    with closing(store.scan(start, end, reverse=reverse)) as rows:
        found = list(islice(rows, 25))
    for each in found:
        codec.verify(*each)
    return found


def whole_page(start, end, reverse, store):
    return store.read_page(*layout.row_range(start, end), 25, 1 << 20, reverse=reverse)


def all_of(kind, store):
    found = list(store.rows(kind, layout.prefix_end(kind)))
    for each in found:
        verify_row(*each)
    return found


RANGES = [
    *((KEYS[at], b"", False) for at in range(0, len(KEYS), 20)),
    *((b"", KEYS[at], True) for at in range(19, len(KEYS), 20)),
    *((KEYS[at], KEYS[at + 9], at % 20 > 0) for at in range(0, len(KEYS), 10)),
]
READS = [
    *(partial(row, layout.ITEM + key) for key in KEYS),
    *(partial(row, kind + key[:16]) for kind in (layout.TOKEN, layout.COLLECTION) for key in KEYS[: WRITES + 1]),
    *(partial(row, layout.tombstone_key(key)) for key in KEYS[: WRITES + 1]),
    *(partial(row, layout.meta_key(b"name %d" % number)) for number in range(4)),
    *(partial(read, *bounds) for read in (page, whole_page) for bounds in RANGES),
    *(partial(all_of, kind) for kind in (layout.CHANGE, layout.PENDING, layout.OPERATION_IDS)),
]


def search_for_pages(store):
    """Follow the damaged tree as a cold node does before it reads."""

    def forecast(probe):
        probe.expect_rows(layout.ITEM, KEYS[::8])
        probe.expect_walk(store.begin_walk(), 1000)

    store.pages.count_checks(0, has_missed=True)
    probe = RowProbe(store, forecast)
    while SEES_PAGE_CACHE and not probe.is_done:
        store.pages.read(probe.next_extents())


class StoreTrials:
    """Each trial runs in a child process, because LMDB may crash."""

    def __init__(self, folder, *, deflates=False):
        """Deflated rows take about as much room as the plain ones, so that the trees are alike."""
        self._batch_at = partial(batch_at, padding=bytes(2000 if deflates else 0))
        self._large = LargeStores(0, lambda: deflates)
        self._folder, self._file = folder / "store", folder / "store" / "data.mdb"
        self._folder.mkdir()
        store, model = self._open(), memory_store()
        for position in range(1, WRITES + 1):
            store.write(self._batch_at(position))
            model.write(self._batch_at(position))
            if not position % 2:  # which lets LMDB reuse pages
                store.checkpoints.begin(store.applied())()
            if position == OLDER:
                self._older = Pages(self._file.read_bytes())
        assert len(deflated_keys(store)) > 200 if deflates else not deflated_keys(store)
        store.close()
        self._files = {path: path.read_bytes() for path in self._folder.iterdir()}
        self._now, self._answers = Pages(self._file.read_bytes()), {WRITES: [read(model) for read in READS]}
        model.write(self._batch_at(WRITES + 1))
        self._answers[WRITES + 1] = [read(model) for read in READS]

    def _open(self):
        return LmdbStore(str(self._folder), 1, 1, large=self._large, disk=UnsyncedDisk())

    def outcome(self, damage, random):
        shutil.rmtree(self._folder)
        self._folder.mkdir()
        for path, content in self._files.items():
            path.write_bytes(content)
        content, while_open = damaged(self._now, self._older, damage, random), random.random() < 0.5
        writes_first = random.random() < 0.5
        if not (child := os.fork()):
            self._run_child(partial(self._judge, content, while_open, writes_first))
        code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
        assert -signal.SIGALRM != code < len(OUTCOMES), f"{damage}: the store hangs, or raises an unexpected error"
        if code >= 0:
            return OUTCOMES[code]
        is_wrong = (self._folder / "wrong").exists() or not self._fails_its_check()  # the node would crash again
        return "wrong" if is_wrong else "repaired after a crash"

    def _fails_its_check(self):
        """Return whether the start after a crash would notice the damage."""
        roll_back(UnsyncedDisk(), str(self._folder))
        try:
            return not matches_saved_table(UnsyncedDisk(), str(self._folder)) and structural_damage(str(self._folder))
        except PageFault:
            return True

    def _run_child(self, judge):
        errors = os.fdopen(os.dup(2), "w")
        os.dup2(os.open(os.devnull, os.O_WRONLY), 2)  # for LMDB's assertions
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
        signal.alarm(60)
        try:
            os._exit(OUTCOMES.index(judge()))
        except BaseException:
            traceback.print_exc(file=errors)
            errors.flush()
            os._exit(len(OUTCOMES))

    def _judge(self, content, while_open, writes_first):
        """Each read is judged as if it were the first: in a node, the first error would end all reads."""
        if not while_open:
            put_back(self._file, content)
        try:
            store = self._open()
            if not store.is_proved:
                verified(store)
                store.prove()
            is_noticed = store.applied().position < 5 * WRITES
            for position in range(store.applied().position // 5 + 1, WRITES + 1):  # as the log would
                store.write(self._batch_at(position))
            if while_open:
                store._environment._end_reading()
                put_back(self._file, content)
            search_for_pages(store)
            if writes_first:  # which copies pages, and gives the copies checksums
                store.write(self._batch_at(WRITES + 1))
        except DAMAGE:
            return "repaired"
        for read, answer in zip(READS, self._answers[WRITES + writes_first], strict=True):
            try:
                if read(store) != answer:
                    (self._folder / "wrong").touch()
                    return "wrong"
            except DAMAGE:
                is_noticed = True
        try:
            for position in (WRITES + 2, WRITES + 3):
                verified(store)
                store.write(self._batch_at(position))
        except DAMAGE:
            return "repaired"
        return "repaired" if is_noticed else "harmless"
