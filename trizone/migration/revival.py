"""Helps nodes to start again that were disabled because their data directory was copied.

Up to 0.5.0, nodes took their twins' flush counts for proof of a loss, and recorded that for good. They also kept the
twins' counts as their peers'. But no twin ever reported to this cluster's auto-admin, so its counts are right, and they
replace the others. A node whose log is really shorter than that count is then refused again as it starts.
"""

from collections.abc import Iterable
from contextlib import closing
from pathlib import Path

from trizone.cluster.flush_counts import FlushCounts
from trizone.cluster.runtime.local_disk import LocalDisk
from trizone.replication.roll_call import RUN_BITS, Heard


def revive(nodes: Iterable[Path], auto_admins: Iterable[Path]) -> list[str]:
    """Repair the counts in these stopped processes' folders, and return the nodes that get a new check.

    It can be repeated after an interruption. Raises OSError.
    """
    disk = LocalDisk()
    counts = {folder.name: FlushCounts(disk, str(folder)) for folder in nodes}
    if not any(each.may_blame_a_copy for each in counts.values()):
        return []
    attested: dict[int, Heard] = {}
    for folder in auto_admins:
        for node, heard in FlushCounts(disk, str(folder / "state")).heard.items():
            attested[node] = max(heard, attested.get(node, heard))
    revived = [name for name, each in counts.items() if each.may_blame_a_copy and each.owner in attested]
    if not revived:
        return []
    # The verdicts go last, since they are what makes the next start repeat this.
    for name in sorted(counts, key=lambda name: name in revived):
        with closing(counts[name]) as own:
            if name in revived:
                own.lift_verdict(flushes=attested[own.owner][1])
            if own.owner:
                trusted = {peer: _trusted(heard, attested.get(peer, heard)) for peer, heard in own.heard.items()}
                own.save(trusted, own.ticks)
    return revived


def _trusted(heard: Heard, attested: Heard) -> Heard:
    """Keep what a node has heard of a peer if it is of the run that auto-admin knows, or of an earlier start."""
    run, known = heard[0], attested[0]
    return heard if run == known or run >> RUN_BITS < known >> RUN_BITS else attested
