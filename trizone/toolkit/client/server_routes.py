"""The routes that only the test server has. They are public: see docs/using/test-server.md."""

from __future__ import annotations

from typing import Final

import msgspec

RESET_PATH: Final = "/trizone/reset"
CLOCK_PATH: Final = "/trizone/clock"


class ResetRequest(msgspec.Struct, forbid_unknown_fields=True):
    """`empty` leaves out the stack and the seed."""

    empty: bool = False


class AdvanceRequest(msgspec.Struct, forbid_unknown_fields=True):
    """Moves the clock forward."""

    seconds: float


class ClockReply(msgspec.Struct):
    """The server's time, in seconds since the epoch."""

    now: float
