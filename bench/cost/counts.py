"""The result of a measurement."""

from dataclasses import dataclass
from typing import Final

COUNTS: Final = ("bytecodes", "messages", "message_bytes", "syncs", "writes", "written_bytes", "store_commits")


@dataclass(frozen=True)
class Cost:
    """The average cost of a workload's requests: each of `COUNTS`, and the bytecodes of each function."""

    counts: dict[str, float]
    functions: dict[str, float]


type Costs = dict[str, Cost]
"""The cost of each workload, by its name."""


class CostError(Exception):
    """The benchmark cannot give a result. The message says what to do."""
