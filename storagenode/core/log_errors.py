"""The errors of a node's log, and how the node responds to each."""


class LogError(Exception):
    """Any failure of the node's log."""


class LogFull(LogError):  # noqa: N818
    """The file system is full. Nothing of the batch counts; the log stays usable; the batch may be written again."""


class LogBroken(LogError):  # noqa: N818
    """A write or fsync failed: what is on the disk is not known. The node stops and never acknowledges after this."""


class LogTrimmed(LogError):  # noqa: N818
    """The position asked for lies before the first one kept: only a snapshot helps."""


class LogCorrupt(LogError):  # noqa: N818
    """Durable data is corrupt. The affected replicas must be rebuilt from their peers."""

    REMEDY = (
        "move the node's data folder away and start it with an empty one: it joins as a new node, and its replicas are "
        "made again from the other ones"
    )

    def __init__(self, segment: int, offset: int, reason: str) -> None:
        super().__init__(f"log segment {segment:016x} is corrupt at byte {offset} ({reason}): {self.REMEDY}")
        self.segment = segment
        self.offset = offset
        self.reason = reason


class LogUnreadable(LogCorrupt):
    """The disk fails to read durable data. This is treated as corruption."""


class LogForgotten(LogBroken):
    """The node has provably lost flushes, so it must not vote or acknowledge again."""

    def __init__(self, evidence: str) -> None:
        super().__init__(
            f"its disk is damaged, or was restored from an older copy ({evidence}). If the other nodes are up and "
            f"intact, {LogCorrupt.REMEDY}. If the other nodes have lost data too, as in the copy of a running cluster, "
            "keep the folder and see `trizone node recover --help`"
        )


class LogContradicted(LogBroken):
    """A leader's log differs from this node's in a committed entry."""

    def __init__(self, partition: int = 0) -> None:
        which = f"partition {partition}" if partition else "a partition"
        super().__init__(
            f"the other replicas of {which} have lost acknowledged writes, and have gone on without "
            f"them. Keep this node's data folder, which has the only copy. If both other zones run, go on too: "
            f"{LogCorrupt.REMEDY}. Otherwise see `trizone manual disks`"
        )
