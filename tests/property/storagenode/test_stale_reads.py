"""A store's history shows exactly what a second store shows that gets each write later."""

from random import Random

import pytest

from trizone.storagenode.state import stale_reads
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import memory_store
from trizone.storagenode.storage.store import WriteBatch

KEYS = [bytes([number]) * 20 for number in range(1, 9)]


@pytest.mark.parametrize("seed", range(5))
def test_the_view_equals_a_lagging_store(seed):
    dice, store, lagging, batches, lag = Random(seed), memory_store(), memory_store(), [], seed
    history = stale_reads.RowHistory(store)

    def changes():
        return {key: dice.choice([None, dice.randbytes(40)]) for key in dice.sample(KEYS, 3)}

    for now in range(40):
        entries = {layout.index_key(dice.randint(1, 2), key): row for key, row in changes().items()}
        batches.append(WriteBatch(items=changes(), index_entries=entries))
        history.record(batches[now], now)
        store.write(batches[now])
        history.advance(now - lag)
        if now >= lag:
            lagging.write(batches[now - lag])
        assert list(map(history.get, KEYS)) == list(map(lagging.get, KEYS))
        bounds = dice.choice([b"", *KEYS[:4]]), dice.choice([b"", *KEYS[4:]])
        how = {"reverse": dice.random() < 0.5, "index": dice.randrange(3)}
        assert list(history.scan(*bounds, **how)) == list(lagging.scan(*bounds, **how))


def test_a_full_history_shows_its_oldest_batch_early(monkeypatch):
    monkeypatch.setattr(stale_reads, "HISTORY_BYTES_MAX", 7.5 * stale_reads.ROW_OVERHEAD_BYTES)
    store = memory_store()
    history = stale_reads.RowHistory(store)
    for now, keys in enumerate((KEYS[:4], KEYS[4:])):
        batch = WriteBatch(items=dict.fromkeys(keys, bytes(40)))
        history.record(batch, now)
        store.write(batch)
    history.advance(-1)
    assert [key for key, _ in history.scan(b"", b"")] == KEYS[:4]
