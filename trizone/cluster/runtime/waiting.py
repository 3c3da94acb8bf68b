"""Ways for a task to wait until another one has something for it."""

import asyncio


async def wait_at_most(event: asyncio.Event, timeout_s: float | None) -> bool:
    """Wait until the event is set, and return False if the time runs out first. None means no limit."""
    try:
        async with asyncio.timeout(timeout_s):
            return await event.wait()
    except TimeoutError:
        return False
