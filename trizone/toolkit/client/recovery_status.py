"""What `trizone status` says about a forced recovery: that one runs, or that one may be needed. No I/O."""

from collections.abc import Iterator, Mapping

import msgspec

from trizone.cluster.catalog.records import Records
from trizone.cluster.catalog.recoveries import LAST, RECOVERIES


class RecoveryStatus(msgspec.Struct, frozen=True):
    """A recovery that has not ended. `started` is in Unix seconds, and `waiting` says what it waits for."""

    number: int
    started: float
    lost_nodes: tuple[str, ...]
    waiting: tuple[str, ...]


def recovery_status(records: Records, node_names: Mapping[int, str]) -> RecoveryStatus | None:
    """Return the catalog's running recovery, if it has one."""
    last = RECOVERIES.get(records, LAST)
    if last is None or last.ended:
        return None
    lost = tuple(sorted(node_names.get(node, str(node)) for node in last.lost))
    return RecoveryStatus(last.number, last.started, lost, last.waiting)


def describe_recovery(recovery: RecoveryStatus | None, *, lacks_majority: bool, single_copies: int) -> Iterator[str]:
    """Yield the progress of the recovery or, without one, the remedy for partitions that lack replicas."""
    if recovery is not None:
        yield " ".join((f"Recovery {recovery.number} is running.", *recovery.waiting))
    elif lacks_majority:
        yield "Start the missing nodes. If they are lost for good, `trizone cluster recover NODE ...` shows a plan."
    elif single_copies:
        yield f"Recovered partitions with only one copy: {single_copies:,}. Start empty nodes in the lost zones."
