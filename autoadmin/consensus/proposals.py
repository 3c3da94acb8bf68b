"""The catalog changes that this member has proposed and not applied yet.

Auto-admin's leader (member.py) appends each change to its Raft log, and the caller waits on a future from here. A
committed change can still have no effect, if it was computed from an outdated catalog.
"""

import asyncio


class PendingChanges:
    """One future for each proposed log position."""

    def __init__(self) -> None:
        self._waiting: dict[int, asyncio.Future[bool]] = {}

    def add(self, position: int) -> asyncio.Future[bool]:
        """A future for whether the entry at `position` takes effect."""
        done = self._waiting[position] = asyncio.get_running_loop().create_future()
        return done

    def resolve(self, position: int, *, effective: bool) -> None:
        """Tell the waiting caller, if any, that the entry at `position` was applied, and whether it took effect."""
        if (done := self._waiting.pop(position, None)) is not None and not done.done():
            done.set_result(effective)

    def fail(self, error: Exception) -> None:
        """Fail all pending futures, as when this member stops leading."""
        waiting, self._waiting = self._waiting, {}
        for done in waiting.values():
            if not done.done():
                done.set_exception(error)
