"""When and how often the throughput of a table or index may change, in DynamoDB's words. All checks raise ApiError."""

from collections.abc import Sequence
from datetime import UTC, datetime

from trizone.dynamo.definition.stored_times import SKEW_MAX_S, is_recent
from trizone.dynamo.errors import ApiError, limit_exceeded, validation
from trizone.dynamo.table import Throughput

SECONDS_A_DAY = 86_400
FREE_DECREASES = 4
"""DynamoDB allows this many decreases per UTC day at any time; each further one must wait after the last."""
DECREASE_INTERVAL_S = 3_600
SWITCHES_MAX = 4
SWITCHES_WINDOW_S = 86_400
"""The limit on switches to on-demand, and its window in seconds."""


def changed_throughput(current: Throughput, read: int, write: int, now: float, index: str = "") -> Throughput:
    """Return `current` with new units, and the change recorded at `now`, in seconds since the epoch.

    `index` is the index's name for error messages, or "" for the table.
    """
    if (current.read, current.write) == (read, write):
        raise _no_change(current, index)
    lowered = read < current.read or write < current.write
    raised = read > current.read or write > current.write
    if lowered:
        _check_decrease(current, now)
    return Throughput(
        read,
        write,
        last_increase=now if raised else current.last_increase,
        last_decrease=now if lowered else current.last_decrease,
        decreases_today=decreases_today(current, now) + lowered,
    )


def _no_change(current: Throughput, index: str) -> ApiError:
    """Return the error for unchanged units. DynamoDB says "the index i" first, and "index i" from then on."""
    first, then = (f"the index {index}", f"index {index}") if index else ("the table", "the table")
    return validation(
        f"The provisioned throughput for {first} will not change. The requested value equals the current value. "
        f"Current ReadCapacityUnits provisioned for {then}: {current.read}. "
        f"Requested ReadCapacityUnits: {current.read}. "
        f"Current WriteCapacityUnits provisioned for {then}: {current.write}. "
        f"Requested WriteCapacityUnits: {current.write}. "
        "Refer to the Amazon DynamoDB Developer Guide for current limits and how to request higher limits."
    )


def switches_with(now: float, switches: Sequence[float]) -> tuple[float, ...]:
    """Return the times of a table's recent switches to on-demand, with `now` added. Raises at the limit."""
    recent = tuple(time for time in switches if is_recent(time, now, SWITCHES_WINDOW_S))
    if len(recent) >= SWITCHES_MAX:
        raise limit_exceeded(
            f"Subscriber limit exceeded: Update to PayPerRequest mode are limited to {SWITCHES_MAX} times in 1 day(s). "
            f"Last update at {_shown(recent[-1])}. "
            f"Next update can be made at {_shown(recent[-SWITCHES_MAX] + SWITCHES_WINDOW_S)}"
        )
    return (*recent, now)


def decreases_today(throughput: Throughput, now: float) -> int:
    """How often it was lowered on this day (UTC)."""
    same_day = int(throughput.last_decrease // SECONDS_A_DAY) == int(now // SECONDS_A_DAY)
    return throughput.decreases_today if same_day else 0


def next_decrease_at(current: Throughput, now: float) -> float:
    """When a decrease is allowed. Both the count and the waiting period reset at midnight UTC (DDB-TABLE-184)."""
    # A last decrease that lies in the future was dated by a wrong clock, and imposes no wait.
    if decreases_today(current, now) < FREE_DECREASES or current.last_decrease > now + SKEW_MAX_S:
        return now
    return min(current.last_decrease + DECREASE_INTERVAL_S, (now // SECONDS_A_DAY + 1) * SECONDS_A_DAY)


def _check_decrease(current: Throughput, now: float) -> None:
    count, next_at = decreases_today(current, now), next_decrease_at(current, now)
    if now >= next_at:
        return
    raise limit_exceeded(
        "Subscriber limit exceeded: Provisioned throughput decreases are limited within a given UTC day. "
        f"After the first {FREE_DECREASES} decreases, each subsequent decrease in the same UTC day can be performed at "
        f"most once every {DECREASE_INTERVAL_S} seconds. Number of decreases today: {count}. "
        f"Last decrease at {_shown(current.last_decrease)}. Next decrease can be made at {_shown(next_at)}"
    )


def _shown(time: float) -> str:
    """As Java shows it: Monday, November 30, 2026 at 7:05:09 PM Coordinated Universal Time."""
    moment = datetime.fromtimestamp(time, UTC)
    hour = moment.hour % 12 or 12
    return f"{moment:%A, %B} {moment.day}, {moment.year} at {hour}:{moment:%M:%S %p} Coordinated Universal Time"
