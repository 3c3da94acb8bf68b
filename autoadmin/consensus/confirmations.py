"""Waits until a majority of auto-admin's members has confirmed its leader (`trizone/replication/tickets.py`).

The answer to a heartbeat confirms. Each peer gets one extra heartbeat at a time, which serves all callers that wait.
"""

import asyncio
from collections.abc import Callable, Sequence

from trizone.autoadmin.consensus.peers import MemberContact, Peer
from trizone.cluster.runtime.clock import Clock
from trizone.replication.replica import Replica
from trizone.replication.tickets import TicketCounter


class LeaderConfirmations:
    """The callers of one member that wait for a confirmation. Each waits at most for a lease and a beat.

    `core` returns the member's replica, which a failed write replaces.
    """

    def __init__(
        self, clock: Clock, peers: Sequence[Peer], contact: MemberContact, core: Callable[[], Replica | None]
    ) -> None:
        self.tickets = TicketCounter()
        self._clock = clock
        self._peers = peers
        self._contact = contact
        self._core = core
        self._news = asyncio.Event()

    async def confirm(self) -> bool:
        """Return whether the replica still led at some moment during this call. A lease says so at once."""
        core, now = self._core(), self._clock.boottime()
        if core is None or not core.may_begin_read(now):
            return False
        if core.may_read(now):
            return True
        ticket = self.tickets.take(core.epoch, core.last_position)
        while not core.is_confirmed(ticket):
            if not core.may_await(ticket, self._clock.boottime()):
                return False
            for peer in self._peers:
                if (beats := self._contact.leads.get(peer.replica)) is not None:
                    peer.request_confirmation(beats, ticket.number, self.tickets.last)
            await self._news.wait()
            if self._core() is not core:
                return False
        return True

    def review(self) -> None:
        """Have the waiting callers look again. Call it after each heartbeat's end, and each change of role."""
        self._news.set()
        self._news.clear()
