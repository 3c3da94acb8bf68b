"""What operators learn about clocks: the names of processes, and the states that a storage node has heard.

Every process regularly asks storage nodes for the time, and sends its own `ClockState` along. That has its offset from
the time on which the region's zones agree. `is_agreed` says that they agree now, and `held_time` is set if the process
knows of any agreement. `waiting_s` is how long it has lacked a current one, without which it deletes nothing by age.
"""

import re
from typing import Final

from trizone.cluster.net.advertise import advertised
from trizone.cluster.wire import node_pb2

CALLERS_MAX: Final = 1_000
EXPIRY_S: Final = 15.0
"""A running process calls at least twice in this time."""
GRACE_S: Final = 5.0
"""Every process starts without an agreement, so only a longer wait is reported."""
_BEFORE_ADDRESS: Final = " at "


def process_name(name: str, address: str) -> str:
    """Return a name that tells the process at `address` from others with the same `name`."""
    return f"{name}{_BEFORE_ADDRESS}{advertised(address) or address}"


def is_called(process: str, wanted: str) -> bool:
    """Return whether `wanted` is a `process_name`, or the name or address in it. "router" also means "router-1"."""
    name, _, address = process.rpartition(_BEFORE_ADDRESS)
    return wanted == process or (bool(name) and wanted in (name, re.sub(r"-[0-9]+$", "", name), address))


def knows_offset(state: node_pb2.ClockState) -> bool:
    """Return whether the offset is measured against an agreed time. If not, the other clock may be the wrong one."""
    return state.is_agreed or state.HasField("held_time")


def deletions_wait(state: node_pb2.ClockState) -> bool:
    """Return whether the process has lacked an agreement for longer than a start takes."""
    return state.waiting_s > GRACE_S


class CallerClocks:
    """The latest state of each process that has recently asked this node for the time. `now` is the boot time."""

    def __init__(self) -> None:
        self._heard: dict[str, tuple[float, node_pb2.ClockState]] = {}  # by process, oldest first

    def record(self, state: node_pb2.ClockState, now: float) -> None:
        """Keep a caller's state. A full table drops its oldest one."""
        self._heard.pop(state.process, None)
        self._heard[state.process] = (now, state)
        if len(self._heard) > CALLERS_MAX:
            del self._heard[next(iter(self._heard))]

    def recent(self, now: float) -> list[node_pb2.ClockState]:
        """Return the states with their ages. Correct clocks are included, to supersede other nodes' older reports."""
        for heard_at, state in self._heard.values():
            state.age_s = now - heard_at
        return [state for _, state in self._heard.values() if state.age_s <= EXPIRY_S]
