"""A leader's record of one peer's replication progress.

The peer is in one of three states, each entered by one `become_` method:
- probing: the point of divergence is unknown, and only one Append is in flight (`asked`). With `lowest`, the probe
  starts at the leader's oldest entry;
- replicating: it accepted an Append, and `next` is ahead of `match` by the entries in flight;
- installing: it rejected the lowest Append, so it needs a snapshot, and receives nothing until the next probe.

Invariants:
- match < next; up to `match` the peer's log is durable and equal to the leader's, unless its disk is damaged;
- while `fetching` is set, entries from that position on are being read from the node's log for this peer.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal


@dataclass(slots=True)
class Progress:
    """One peer, in the leader's epoch."""

    next: int
    match: int = 0
    state: Literal["probing", "replicating", "installing"] = "probing"
    asked: bool = False
    fetching: int | None = None
    lowest: bool = False
    tell: bool = False
    """Whether to send an Append soon, even without entries, to deliver its other fields."""

    def waits(self) -> bool:
        """Whether sending is paused for a reply, a log read or a snapshot installation."""
        return self.fetching is not None or self.state == "installing" or (self.asked and self.state == "probing")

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
        self.asked = False
        if self.state != "replicating":
            self._become_replicating()
        return news

    def refused(self, agreed: int) -> None:
        """The logs agree at most up to `agreed`. A delayed rejection may understate this but never overstates it.

        A peer that rejects the lowest Append needs a snapshot. If a delayed rejection wrongly suggests this, the peer's
        reply to the lowest Append corrects it.

        A peer that rejects a probe may have lost what it acknowledged: damage in a log's last frame looks like
        an unfinished write. Lowering `match` is safe, because the commit position never falls.
        """
        if self.state == "probing" and self.asked:
            self.match = min(self.match, agreed)
        position = max(self.match, min(self.next - 1, agreed)) + 1
        if self.lowest:
            self._become_installing(position)
        else:
            self.become_probing(position)

    def become_probing(self, position: int, *, lowest: bool = False) -> None:
        """Probe from `position` on."""
        self.state, self.next, self.lowest, self.asked, self.fetching = "probing", position, lowest, False, None

    def _become_replicating(self) -> None:
        self.state, self.lowest = "replicating", False

    def _become_installing(self, position: int) -> None:
        self.state, self.next, self.lowest, self.asked, self.fetching = "installing", position, False, False, None
