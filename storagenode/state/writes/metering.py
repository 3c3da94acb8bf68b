"""What a write costs, and the meter that the state machine asks after it has evaluated one.

A retry is answered before any evaluation, so it is neither charged nor throttled.
"""

# ruff: noqa: ARG002
from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeAlias

import msgspec

from trizone.cluster.wire import storage_pb2

CONDITION_FAILED: Final = "ConditionalCheckFailedException"
CONFLICT: Final = "TransactionConflictException"

IndexRowCosts: TypeAlias = Sequence[tuple[int, bytes, float]]
"""For each changed row of a global index: the index's table id, the row key and the write units."""


class WriteCost(msgspec.Struct, frozen=True):
    """`units` are those of the table and its local indexes. `index_rows` are known only if the meter `throttles`."""

    key: bytes
    units: float
    index_rows: IndexRowCosts = ()


class WriteMeter:
    """This base admits everything and counts nothing."""

    throttles = False

    def admit(self, cost: WriteCost) -> storage_pb2.Failure | None:
        """Charge a write, or return the failure that throttles it."""
        return None

    def admit_all(self, costs: Sequence[WriteCost]) -> storage_pb2.Failure | None:
        """Charge all writes of a transaction, or none."""
        return None

    def covers(self, costs: Sequence[WriteCost]) -> bool:
        """Whether all these writes can be charged without debt, so that none needs its own admission."""
        return True

    def charge(self, costs: Sequence[WriteCost]) -> None:
        """Charge admitted writes."""

    def charge_plain(self, keys: Sequence[bytes], units: Sequence[float], *, if_covered: bool) -> bool:
        """`covers`, if asked for, and `charge` for a table without indexes. Returns whether it has charged."""
        return True

    def charge_promised(self, cost: WriteCost) -> None:
        """Charge a write that cannot be refused: an expiry, or a change from another region."""

    def count_index_row(self, key: bytes, units: float) -> None:
        """Count a row of this global index. The base table's leader has charged its buckets."""

    def count_failure(self, error_type: str) -> None:
        """Count a failed write."""


UNMETERED: Final = WriteMeter()
