"""Lets a service's work wait for its clock, which can be wrong until it has been compared with the nodes'.

`Clock.may_stamp` says whether the time may be stored as a timestamp. It is true once the process knows the time on
which the region's zones agree, or has waited a few seconds for that in vain. So a wait for it needs no timeout.
"""

import asyncio
from typing import Final

from trizone.cluster.runtime.clock import Clock, Trust

POLL_S: Final = 0.02
POLL_MAX_S: Final = 1.0
"""Each archived table waits on its own, so a long wait must be cheap."""


async def until_checked(clock: Clock) -> None:
    """Wait until the clock has been compared, however long that takes, and then briefly for an agreed time."""
    pause_s = POLL_S
    while clock.trust() is Trust.UNCHECKED or not clock.may_stamp():
        await asyncio.sleep(pause_s)
        pause_s = min(1.2 * pause_s, POLL_MAX_S)


async def until_may_stamp(clock: Clock) -> None:
    """Wait for an agreed time, but only for the few seconds that a request can spare."""
    while not clock.may_stamp():  # noqa: ASYNC110  a clock has no event
        await asyncio.sleep(POLL_S)
