"""What one replica keeps in memory about its partition's split, whose steps `storagenode/splits/` takes."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from trizone.cluster.wire import node_pb2


class SplitProgress:
    """A replica's held requests, its report, and whether its children still need it."""

    __slots__ = ("children_durable", "held", "report")

    def __init__(self) -> None:
        self.held: list[Callable[[], None]] | None = None
        """While the leader seals the partition: for each waiting request, the function that refuses it."""
        self.report: node_pb2.SplitReport | None = None
        """What the leader tells auto-admin."""
        self.children_durable = False
        """Whether the children of this sealed replica no longer depend on it."""

    @contextmanager
    def holding_requests(self) -> Iterator[None]:
        """Hold the partition's requests during the block, and refuse them afterwards."""
        held = self.held = []
        try:
            yield
        finally:
            self.held = None
            for refuse in held:
                refuse()

    def set_report(self, report: node_pb2.SplitReport | None) -> bool:
        """Replace the report, and return whether it has changed."""
        before, self.report = self.report, report
        return report != before

    def note_children(self, *, are_durable: bool) -> None:
        """Record whether the children would survive a power loss without this replica."""
        self.children_durable = are_durable
