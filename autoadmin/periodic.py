"""Runs the leader's periodic catalog changes."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from trizone.autoadmin.adoption import Adoption
from trizone.autoadmin.executor import Control, Make

INTERVAL_S = 1.0


async def run_periodically(control: Control, adoption: Adoption, tasks: Sequence[Make]) -> None:
    """Give each task one turn per interval while this member leads, until cancelled."""
    while True:
        await asyncio.sleep(INTERVAL_S)
        for make in tasks:
            if control.serving and not adoption.needed:
                await control.attempt(make)
