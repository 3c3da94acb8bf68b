"""The log keeps only recent locations in memory, and finds older entries through their segments."""

from random import Random

import pytest

from tests.support.simulated.disk import SimulatedDisk
from tests.unit.storagenode.log.samples import REPLICA, SEGMENT, P, Q, entries, flush, open_log
from trizone.storagenode.log.index import INDEXED_SEGMENTS


@pytest.mark.parametrize("summaries", ["intact", "missing", "damaged"])
@pytest.mark.parametrize("seed", range(3))
def test_old_entries_are_read_as_written_through_cuts_trims_and_restarts(seed, summaries):
    random, disk = Random(seed), SimulatedDisk()
    log, _ = open_log(disk)
    model, covered, epoch = {P: [], Q: []}, {P: 0, Q: 0}, 1
    for partition in model:
        log.open_partition(partition, REPLICA)
    for step in range(1, 241):
        partition = P if random.random() < 0.9 else Q
        written = model[partition]
        if random.random() < 0.04:  # a new leader replaces the end, which may reach far back
            del written[random.randint(max(covered[partition], len(written) - 250), len(written)) :]
            epoch += 1
        written += (new := entries(len(written) + 1, random.randint(1, 10), epoch, size=1000))
        log.append_entries(partition, new)
        flush(log)
        if step % 40:
            continue
        if step == 160:
            for each, kept in model.items():
                covered[each] = len(kept) // 2
                log.append_snapshot(each, 1, covered[each])
            flush(log)
            log.forget_before(min(log.segment_needed(each, covered[each] + 1) for each in model))
            log.recycle()
        if step % 80 == 0:
            disk.kill()
            log, _ = open_log(disk)
        for name in [name for name in disk.list("log") if name.endswith(".summary")]:
            if summaries == "missing":
                disk.remove(f"log/{name}")
            elif summaries == "damaged":
                disk.flip_bit(f"log/{name}", 20 + step // 40)
        for each, kept in model.items():
            first = log.first_position(each)
            assert first <= covered[each] + 1
            assert list(log.read(each, first, 1 << 30)) == kept[first - 1 :]
            for position in random.choices(range(first, len(kept) + 1), k=5) if kept else ():
                assert log.read(each, position, 1) == (kept[position - 1],)
    assert len(log._index.replicas[P].positions.locations) <= (INDEXED_SEGMENTS + 2) * SEGMENT // 500
    assert log._index.replicas[P].positions.spilled[0]
