"""Damages the files of a node's log, and checks that a start either has every entry or refuses the folder."""

import shutil
from contextlib import closing
from random import Random

from tests.support.builders.stores import scratch_stores
from tests.support.damage.pages import put_back
from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.runtime.local_disk import UnsyncedDisk
from trizone.cluster.settings import StorageNodeSettings
from trizone.replication.effects import HardState
from trizone.replication.messages import Entry
from trizone.storagenode.core.identity import Identity
from trizone.storagenode.core.log_errors import LogCorrupt, LogError, LogTrimmed
from trizone.storagenode.log.frames import BLOCK, FRAME_HEADER_BYTES, align, parse_frame_header
from trizone.storagenode.starting import open_log

FILES = {"newest segment": "log/*.segment", "full segment": "log/*.segment", "summary": "log/*.summary"}
FILES |= {"flush counts": "flushes"}
FRAME_DAMAGES = ("header flipped", "body flipped", "zeroed", "zeroed to the end", "truncated")
DAMAGES = [
    *(f"{frame}: {how}" for frame in ("last frame", "earlier frame") for how in FRAME_DAMAGES),
    *(f"{file}: {how}" for file in FILES for how in ("flipped", "zeroed", "truncated", "missing", "older")),
]
ENTRIES = [Entry(1, position, Random(position).randbytes(position * 500 % 7000)) for position in range(1, 41)]


def damaged_frame(data, segment, damage, random):
    """A segment's bytes after damage to its last frame or an earlier one."""
    target, how = damage.split(": ")
    found = [(at, header) for at in range(0, len(data), BLOCK) if (header := parse_frame_header(data, at, segment))]
    if not found:
        return data
    start, header = found[-1] if target == "last frame" else random.choice(found[-10:-1] or found)
    data, body, end = bytearray(data), start + FRAME_HEADER_BYTES, start + header.size
    if how == "truncated":
        return data[: random.choice((start, random.randrange(start, end)))]
    if how.endswith("flipped"):
        data[random.choice(range(start, body) if "header" in how else range(body, end) or [start])] ^= 4
    else:
        end = align(end) if how == "zeroed" else len(data)
        data[start:end] = bytes(end - start)
    return data


def damage_log(folder, older, damage, random):
    """Apply one of `DAMAGES` to a node's folder, of which `older` is an earlier copy."""
    target, how = damage.split(": ")
    *others, path = sorted(folder.glob(FILES.get(target, "log/*.segment")))
    path = random.choice(others) if others and target in ("full segment", "summary") else path
    data, earlier = bytearray(path.read_bytes()), older / path.relative_to(folder)
    if target.endswith("frame"):
        data = damaged_frame(bytes(data), int(path.stem, 16), damage, random)
    elif how == "flipped":
        data[random.randrange(len(data))] ^= 1 << random.randrange(8)
    elif how == "older":
        data = earlier.read_bytes() if earlier.exists() else None
    else:
        data = {"zeroed": bytes(len(data)), "truncated": data[: random.randrange(len(data))]}.get(how)
    put_back(path, data)


class LogTrials:
    def __init__(self, folder):
        self._node, self._now, self._older = folder / "node", folder / "now", folder / "older"
        self._node.mkdir()
        with closing(FlushCounts(UnsyncedDisk(), str(self._node))) as counts, closing(self._open(counts)[0]) as log:
            log.open_partition(1, 1)
            for entry in ENTRIES:
                log.append_entries(1, [entry])
                log.append_hard_state(1, HardState(entry.position, 1))
                log.write(batch := log.take())
                log.written(batch)
                counts.mark(1, entry.position)
                if entry is ENTRIES[-3]:
                    shutil.copytree(self._node, self._older)
        shutil.copytree(self._node, self._now)

    def _open(self, counts):
        settings = StorageNodeSettings(
            cluster_id="c", name="a", zone="a", auto_admins=(), data=str(self._node), log_segment_bytes=64 << 10
        )
        return open_log(UnsyncedDisk(), settings, Identity("c", 1, 2), scratch_stores(), counts)

    def outcome(self, damage, random):
        shutil.rmtree(self._node)
        shutil.copytree(self._now, self._node)
        (self._node / random.choice(("boot", "clean", "starts"))).write_text("")  # a power cut, a stop, or a kill
        damage_log(self._node, self._older, damage, random)
        try:
            log, recovered, _ = self._open(FlushCounts(UnsyncedDisk(), str(self._node)))
        except LogError:
            return "waiting"
        with closing(log):
            replica = recovered.replicas[1]
            if (replica.last_position, replica.hard_state.epoch) != (len(ENTRIES), len(ENTRIES)):
                return "wrong"
            try:
                return "harmless" if list(log.read(1, 1, 1 << 30)) == ENTRIES else "wrong"
            except LogCorrupt, LogTrimmed:  # a snapshot replaces these entries
                return "repaired"
