"""What a write costs, and the meter that the state machine asks after it has evaluated one.

A retry is answered before any evaluation, so it is neither charged nor throttled.
"""

# ruff: noqa: ARG002
from collections.abc import Sequence
from typing import Final

import msgspec

from trizone.cluster.wire import storage_pb2

CONDITION_FAILED: Final = "ConditionalCheckFailedException"
CONFLICT: Final = "TransactionConflictException"

type IndexRowCosts = Sequence[tuple[int, bytes, float]]
"""For each changed row of a global index: the index's table id, the row key and the write units."""


class WriteCost(msgspec.Struct):
    """The capacity that one write consumes.

    `units` are those of the table and its local indexes; with 0 the write is free and never throttled.
    `index_rows` are known only if the meter `throttles`.
    """

    key: bytes
    units: float
    index_rows: IndexRowCosts


class WriteMeter:
    """A meter that admits everything and counts nothing. Its subclass in `capacity/meter.py` has token buckets."""

    throttles = False

    def admit(self, costs: Sequence[WriteCost], *, records_refusal: bool = True) -> storage_pb2.Failure | None:
        """Charge all writes of a call, or none and return the failure that throttles them.

        Without `records_refusal`, a throttle is not counted, because the caller will ask again for the same call.
        """
        return None

    def charge_if_covered(self, keys: Sequence[bytes], units: Sequence[float]) -> bool:
        """Charge writes that cost nothing in indexes, if the buckets cover all of them. Return whether they did."""
        return True

    def charge_promised(self, cost: WriteCost) -> None:
        """Charge a write that cannot be refused: an expiry, or a change from another region."""

    def count_index_row(self, key: bytes, units: float) -> None:
        """Count a row of this global index. The base table's leader has charged its buckets."""

    def count_failure(self, error_type: str) -> None:
        """Count a failed write."""


UNMETERED: Final = WriteMeter()
