"""Finds the clocks that need an operator in the storage nodes' reports, and describes them. No I/O.

The *region's time* is the one on which the clocks of two zones agree. While there is none, processes postpone deleting
data by its age, because a wrong clock could delete it early. `trizone status` shows both problems.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, Literal

import msgspec

from trizone.cluster.timekeeping.agreement import TOLERANCE_S
from trizone.cluster.timekeeping.reporting import deletions_wait, knows_offset
from trizone.cluster.wire import node_pb2

PROCESSES_NAMED: Final = 5


class ClockProblem(msgspec.Struct, frozen=True):
    """A process whose clock is wrong, or whose deletions wait for an agreement on the time.

    `offset_seconds` is how far its clock is ahead of the region's time. In the state "unknown" there is no such time,
    and the offset is against another zone's clock, or 0.
    """

    process: str
    state: Literal["right", "wrong", "unknown"]
    offset_seconds: float
    deletions_wait: bool


def clock_problems(reports: Iterable[node_pb2.Report]) -> tuple[ClockProblem, ...]:
    """Return the problems in the newest state of each process, ordered by name."""
    oldest_first = sorted((state for report in reports for state in report.clocks), key=lambda state: -state.age_s)
    newest = {state.process: state for state in oldest_first}
    # `or 0.0` turns a rounded -0.0 into 0.0.
    clocks = (
        ClockProblem(process, _verdict(state), round(state.offset_s, 1) or 0.0, deletions_wait(state))
        for process, state in sorted(newest.items())
    )
    return tuple(each for each in clocks if each.state == "wrong" or each.deletions_wait)


def _verdict(state: node_pb2.ClockState) -> Literal["right", "wrong", "unknown"]:
    if not knows_offset(state):
        return "unknown"
    return "wrong" if abs(state.offset_s) > TOLERANCE_S else "right"


def describe_clocks(problems: Sequence[ClockProblem]) -> Iterator[str]:
    """Yield a line for each clock that differs, and one for all processes whose deletions wait."""
    for each in problems:
        direction = "ahead of" if each.offset_seconds > 0 else "behind"
        difference = f"The clock of {each.process} is {abs(each.offset_seconds):,.1f} s {direction}"
        if each.state == "wrong":
            yield f"{difference} the region's time, and is not used. Correct it."
        elif abs(each.offset_seconds) > TOLERANCE_S:
            yield f"{difference} another zone's. Either of them may be wrong."
    if waiting := [each.process for each in problems if each.deletions_wait]:
        names = ", ".join(waiting[:PROCESSES_NAMED])
        if others := waiting[PROCESSES_NAMED:]:
            names += f" and {len(others)} more"
        yield (
            f"Deletions by age wait on {names}: no two reachable zones agree on the time. "
            "Correct the clocks, or bring back the missing zone."
        )
