"""The paths and messages of the routes that only the test server (`trizone up --single-process`) has.

They are public: see docs/using/test-server.md.
"""

from typing import Final

import msgspec

RESET_PATH: Final = "/trizone/reset"
CLOCK_PATH: Final = "/trizone/clock"


class ResetRequest(msgspec.Struct, forbid_unknown_fields=True):
    """A request to return to the initial state. `empty` leaves out what --stack and --seed had loaded."""

    empty: bool = False


class AdvanceRequest(msgspec.Struct, forbid_unknown_fields=True):
    """A request to move the clock forward."""

    seconds: float


class ClockReply(msgspec.Struct):
    """The server's time, in seconds since the epoch."""

    now: float
