"""Recognises a retried write by its operation id, whether the first attempt is in flight, applied or wrote nothing."""

from __future__ import annotations

from collections.abc import Sequence

from trizone.storagenode.state.commands import WriteCommand
from trizone.storagenode.state.decisions import Result
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.operation_ids import OperationIds
from trizone.storagenode.state.unwritten_answers import UnwrittenAnswers
from trizone.storagenode.storage.store import Store


class Deduplication:
    """The operations that a partition remembers."""

    def __init__(self, store: Store, in_flight: InFlightMaps) -> None:
        self.in_flight: InFlight[int, Result | WriteCommand] = in_flight.new_map()
        self.unwritten = UnwrittenAnswers()
        self.applied = OperationIds()
        for row in store.operation_ids():
            self.applied.add_all(*row)

    def knows_any(self, operation_ids: Sequence[int]) -> bool:
        """Whether any of these operations is a retry."""
        return (
            not self.in_flight.keys().isdisjoint(operation_ids)
            or self.applied.knows_any(operation_ids)
            or self.unwritten.knows_any(operation_ids)
        )

    def proposed(self, operation_id: int, position: int, reply: Result | WriteCommand) -> None:
        """Record an operation in flight, so that a retry shares its reply. Id 0 means no operation."""
        if operation_id:
            self.in_flight[operation_id] = (position, reply)
