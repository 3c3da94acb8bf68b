"""Holds the answers of leaders without a lease until a majority has confirmed their epoch (`replication/tickets.py`).

One request to a node confirms the waiting answers of all partitions. While few calls wait, it goes at once to every
voter's node. Under load, messages cost more than reads. Then one request at a time goes to the nearest follower, and
the other follower is asked only if that one is late.

Invariants:
- Each held answer is delivered or refused exactly once.
- It waits at most for a lease and a beat: an answered beat confirms it, and without one its leader loses contact.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.wire import common_pb2
from trizone.replication.lease import NEVER
from trizone.replication.tickets import Ticket, TicketCounter
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PeerLink

HELD_BYTES_MAX: Final = 32 << 20
"""The memory of all held answers. Further ones are refused, and their routers retry."""
LARGE_BYTES, LARGE_SHARE = 64 << 10, 0.75
"""Large answers get only this share, so that one partition's pages leave room for the gets of the others."""
ANSWER_BYTES: Final = 1 << 10
"""What a held answer takes besides its reply and request. So their number is bounded too."""
BUSY_CALLS: Final = 4
BUSY_S: Final = 0.1
"""The node is under load for this long after `BUSY_CALLS` calls have waited at once."""


@dataclass(slots=True)
class _HeldAnswer:
    deliver: Callable[[], None]
    refuse: Callable[[common_pb2.Refusal], None]
    size: int
    calls: int
    unconfirmed: int
    """The tickets that it still waits for; 0 once it is delivered or refused."""


class Confirmations:
    """The held answers of a node. `links` has its links by node, and is not copied."""

    def __init__(self, clock: Clock, links: Mapping[int, PeerLink]) -> None:
        self.tickets = TicketCounter()
        self.waiting: dict[HostedReplica, deque[tuple[Ticket, _HeldAnswer]]] = {}
        """By leader. Only this class changes it."""
        self._clock = clock
        self._links = links
        self._bytes = self._calls = 0
        self._busy_until = NEVER
        self._is_asking = False  # whether `_ask` is scheduled
        self._timer: asyncio.TimerHandle | None = None

    def ticket(self, hosted: HostedReplica) -> Ticket:
        """Return a ticket for a request that has arrived at this leader."""
        return self.tickets.take(hosted.replica.epoch, hosted.replica.last_position)

    def hold(
        self,
        tickets: Mapping[HostedReplica, Ticket],
        deliver: Callable[[], None],
        refuse: Callable[[common_pb2.Refusal], None],
        size: int,
        calls: int = 1,
    ) -> None:
        """Call `deliver` once all tickets are confirmed, perhaps at once, or `refuse` if one of them cannot be.

        The answer takes `size` bytes, and serves `calls` calls of clients.
        """
        unconfirmed = [(hosted, each) for hosted, each in tickets.items() if not hosted.replica.is_confirmed(each)]
        if not unconfirmed:
            deliver()
            return
        if self._bytes >= HELD_BYTES_MAX * (LARGE_SHARE if size > LARGE_BYTES else 1):
            refuse(unconfirmed[0][0].not_serving())
            return
        answer = _HeldAnswer(deliver, refuse, size + ANSWER_BYTES, calls, len(unconfirmed))
        self._bytes += answer.size
        self._calls += calls
        for hosted, ticket in unconfirmed:
            self.waiting.setdefault(hosted, deque()).append((ticket, answer))
        self._ask_soon()

    def review(self) -> None:
        """Settle the answers of all leaders, and ask for what is still missing. Call it after each reply and beat."""
        for hosted in list(self.waiting):
            self.settle(hosted)
        if self.waiting:
            self._ask_soon()

    def settle(self, hosted: HostedReplica) -> None:
        """Deliver the leader's confirmed answers, and refuse those for which it has lost its epoch or its majority."""
        if (held := self.waiting.pop(hosted, None)) is None:
            return
        replica, now = hosted.replica, self._clock.boottime()
        for ticket, answer in held:
            if not answer.unconfirmed:  # another of its leaders has refused it
                continue
            if replica.is_confirmed(ticket):
                answer.unconfirmed -= 1
                if not answer.unconfirmed:
                    self._forget(answer)
                    answer.deliver()
            elif replica.may_await(ticket, now):
                self.waiting.setdefault(hosted, deque()).append((ticket, answer))
            else:
                answer.unconfirmed = 0
                self._forget(answer)
                answer.refuse(hosted.not_serving())

    def _forget(self, answer: _HeldAnswer) -> None:
        self._bytes -= answer.size
        self._calls -= answer.calls

    def _ask_soon(self) -> None:
        """Ask after this turn of the event loop, so that the other requests of the turn share the message."""
        if not self._is_asking:
            self._is_asking = True
            asyncio.get_running_loop().call_soon(self._ask)

    def _ask(self) -> None:
        self._is_asking = False
        now = self._clock.boottime()
        if self._calls >= BUSY_CALLS:
            self._busy_until = now + BUSY_S
        for hosted, held in self.waiting.items():
            newest = max(ticket.number for ticket, _ in held)
            links = self._links_to_voters(hosted)
            if now < self._busy_until and _either_suffices(hosted, links):
                self._ask_one(links, newest, now)
            else:
                for link in links:
                    link.request_confirmation(newest)

    def _links_to_voters(self, hosted: HostedReplica) -> list[PeerLink]:
        links = (self._links.get(hosted.node_of(voter)) for voter in hosted.replica.voters)
        return [link for link in links if link is not None]  # a node has no link to itself

    def _ask_one(self, links: list[PeerLink], ticket: int, now: float) -> None:
        """Ask the nearest idle node, unless a reply is on its way. Look again when that would be late."""
        idle = [link for link in links if link.confirming.due_at == NEVER]
        nearest = min(idle, key=lambda link: link.confirming.round_trip_s, default=None)
        if nearest is not None:  # a much slower node's reply is not worth waiting for
            patience_s = nearest.confirming.patience_s
            links = [link for link in links if link is nearest or link.confirming.round_trip_s <= patience_s]
        due_at = max(link.confirming.due_at for link in links)
        if due_at <= now:
            for link in links if nearest is None else [nearest]:
                link.request_confirmation(ticket)
            due_at = max(link.confirming.due_at for link in links)
        if due_at > now and self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(due_at - now, self._ask_again)

    def _ask_again(self) -> None:
        self._timer = None
        self._ask_soon()


def _either_suffices(hosted: HostedReplica, links: list[PeerLink]) -> bool:
    """Return whether two followers are in reach, and each of them completes the leader's majority."""
    replica = hosted.replica
    if len(links) != 2 or len(replica.voters) != 3 or replica.membership.joint or replica.replica not in replica.voters:
        return False
    return all(link.is_open and link.beats.confirmed_ticket(hosted.partition_id, replica.epoch) for link in links)
