"""A leader's record of one peer's replication progress.

Invariants:
- match < next; up to `match` the peer's log is durable and equal to the leader's;
- while `probing`, the point of divergence is unknown, and only one Append is in flight (`asked`);
- otherwise `next` is ahead of `match` by the entries in flight;
- while `fetching` is set, entries from that position on are being read from the node's log for this peer;
- `lowest`: the probe starts at the leader's oldest entry. If the peer rejects it, the peer is `installing` a snapshot
  and receives nothing until the next probe.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class Progress:
    """One peer, in the leader's epoch."""

    next: int
    match: int = 0
    probing: bool = True
    asked: bool = False
    fetching: int | None = None
    lowest: bool = False
    installing: bool = False
    tell: bool = False
    """Whether to send an Append soon, even without entries, to deliver its other fields."""

    def waits(self) -> bool:
        """Whether sending is paused for a reply, a log read or a snapshot installation."""
        return self.fetching is not None or self.installing or (self.probing and self.asked)

    def sent(self, last: int) -> None:
        """An Append left whose last entry (or previous position) is `last`."""
        self.asked = True
        self.tell = False
        self.next = last + 1

    def accepted(self, match: int) -> bool:
        """The peer's log is durable up to `match`. Returns whether that is progress."""
        news = match > self.match
        if news:
            self.match = match
        if self.next <= self.match:
            self.next, self.fetching = self.match + 1, None
        self.probing = self.asked = self.lowest = self.installing = False
        return news

    def refused(self, agreed: int) -> None:
        """The logs agree at most up to `agreed`. A delayed rejection may understate this but never overstates it.

        A peer that rejects the lowest Append needs a snapshot. If a delayed rejection wrongly suggests this, the peer's
        reply to the lowest Append corrects it.
        """
        lowest = self.lowest
        self.restart(max(self.match, min(self.next - 1, agreed)) + 1)
        self.installing = lowest

    def restart(self, position: int) -> None:
        """Probe from `position` on."""
        self.next, self.probing, self.asked, self.fetching = position, True, False, None
        self.lowest = self.installing = False
