"""Lets auto-admin's work wait for its clock, which can be wrong until it has been compared with the nodes'."""

from __future__ import annotations

import asyncio
from typing import Final

from trizone.cluster.runtime.clock import Clock, Trust

POLL_S: Final = 0.02


async def until_checked(clock: Clock) -> None:
    """Wait until the clock has been compared, however long that takes, and then briefly for an agreed time."""
    while clock.trust() is Trust.UNCHECKED or not clock.may_stamp():  # noqa: ASYNC110  a clock has no event
        await asyncio.sleep(POLL_S)


async def until_may_stamp(clock: Clock) -> None:
    """Wait for an agreed time, but only for the few seconds that a request can spare."""
    while not clock.may_stamp():  # noqa: ASYNC110
        await asyncio.sleep(POLL_S)
