"""A node that an older release has disabled is judged again, by auto-admin's count."""

import struct
import zlib

from trizone.cluster.flush_counts import FORGOTTEN, FlushCounts
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.migration.revival import revive

RUN, TWINS_RUN = 1 << 32, 2 << 32


def write_counts(folder, *records):
    folder.mkdir(parents=True)
    packed = [struct.pack("<QQQ4x", *record) for record in records]
    (folder / "flushes").write_bytes(b"".join(each + struct.pack("<I", zlib.crc32(each)) for each in packed))


def test_only_an_older_releases_verdict_is_lifted_and_a_short_log_stays_refused(tmp_path):
    nodes, admin = [tmp_path / name for name in "abc"], tmp_path / "admin"
    write_counts(nodes[0], (1, 0, FORGOTTEN))
    write_counts(nodes[1], (2, 0, 50), (1, TWINS_RUN, 90), (3, RUN, 61), (4, RUN, 75))
    write_counts(nodes[2], (3, 1, FORGOTTEN))
    write_counts(admin / "state", (9, 0, 5), (1, RUN, 40), (2, RUN, 50), (3, RUN, 60), (4, 2 * RUN, 72))
    assert revive(nodes, [admin]) == ["a"]
    a, b, c = (FlushCounts(LocalDisk(), str(folder)) for folder in nodes)
    assert [bool(a.loss(1, flushes)) for flushes in (39, 40)] == [True, False]
    assert b.heard == {1: (RUN, 40), 3: (RUN, 61), 4: (RUN, 75)}
    assert c.loss(3, 1000)
    assert revive(nodes, [admin]) == []
