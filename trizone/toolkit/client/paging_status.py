"""Describes the storage nodes that cannot fetch pages ahead, for the status. No I/O.

Such a node is slower with cold data, but healthy. A rolling upgrade under an old unit waits for a healthy status, so
this is a note, which `trizone status --check` passes over.
"""

from collections.abc import Iterable
from typing import Final

import msgspec

from trizone.cluster.wire import node_pb2

NODES_NAMED: Final = 3
REMEDY: Final = (
    "Allow the system call mincore, and restart one node at a time. With systemd, install this version's "
    "trizone@.service, or add SystemCallFilter=mincore to [Service] with: systemctl edit trizone@.service"
)


class NoPrefetch(msgspec.Struct, frozen=True):
    """The nodes whose filter of system calls keeps them from fetching pages ahead."""

    nodes: tuple[str, ...]
    remedy: str = REMEDY

    def lines(self) -> tuple[str, str]:
        """Return the finding and its remedy."""
        names = ", ".join(self.nodes[:NODES_NAMED])
        if unnamed := self.nodes[NODES_NAMED:]:
            names += f" and {len(unnamed)} more"
        return f"{names} cannot fetch pages ahead, so data that is not in memory delays all requests.", self.remedy


def no_prefetch(reports: Iterable[node_pb2.Report]) -> NoPrefetch | None:
    """Return the nodes that report it, if there are any."""
    nodes = tuple(sorted(report.node.name for report in reports if report.needs_mincore))
    return NoPrefetch(nodes) if nodes else None
