"""A node's log on a simulated disk."""

from trizone.cluster.runtime.disk import Disk
from trizone.replication.messages import Entry
from trizone.storagenode.log.node_log import NodeLog, Recovered

SEGMENT = 64 * 1024
P, Q = 11, 22
REPLICA = 901


def open_log(disk: Disk, *, machine_crashed: bool = False, reserve: int = 1) -> tuple[NodeLog, Recovered]:
    return NodeLog.open(disk, "log", machine_crashed=machine_crashed, segment_bytes=SEGMENT, reserve_segments=reserve)


def flush(log: NodeLog) -> None:
    while log.pending():
        batch = log.take()
        log.write(batch)
        log.written(batch)


def entries(first: int, count: int, epoch: int = 1, size: int = 100) -> tuple[Entry, ...]:
    return tuple(Entry(epoch, position, b"%d." % position * (size // 4)) for position in range(first, first + count))
