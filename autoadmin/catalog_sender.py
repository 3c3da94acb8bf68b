"""Pushes the catalog over one stream: first the delta from the receiver's version, then each change.

Auto-admin's leader runs one sender for each connected storage node and router. A catalog's version is the pair (epoch,
version), called `at`. `Control.difference` encodes the delta since a version, or the whole catalog if it has no delta.
"""

import asyncio

from trizone.autoadmin.executor import Control
from trizone.cluster.net.transport import Stream, TransportError
from trizone.cluster.runtime.waiting import wait_at_most

CONFIRM_S = 10.0
"""An empty delta is sent after this long without a change, so that a receiver notices a missed one."""


class CatalogSender:
    """Pushes to one stream. Changes that occur during a send are merged into the next message."""

    def __init__(self, control: Control, stream: Stream, epoch: int, version: int) -> None:
        self._control = control
        self._stream = stream
        self._at = (epoch, version)
        self._owed = True  # whether to send even without a change; the first message confirms the connection
        self._wake = asyncio.Event()

    def restart(self, epoch: int, version: int) -> None:
        """Resume from the version that the receiver requests."""
        self._at = (epoch, version)
        self._owed = True
        self._wake.set()

    async def run(self) -> None:
        """Push until the stream breaks or the task is cancelled."""
        self._control.listen(self._wake.set)
        try:
            while True:
                self._wake.clear()
                if self._owed or self._at != self._control.topology.at:
                    message = self._control.difference(*self._at)
                    self._owed, self._at = False, self._control.topology.at
                    await self._stream.send(message)
                elif not await wait_at_most(self._wake, CONFIRM_S):  # timed out
                    self._owed = True
        except TransportError:
            self._stream.close()
        finally:
            self._control.forget(self._wake.set)
