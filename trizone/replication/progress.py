"""A leader's record of one peer's replication progress, like `Progress` in etcd's Raft.

Positions are Raft's log indexes. The peer is in one of three states, each entered by one `become_` method:
- probing: the point where the logs diverge is unknown, so only one Append is in flight at a time;
- replicating: it accepted an Append, and `next` is ahead of `match` by the entries in flight;
- installing: it rejected the lowest Append, the one that starts where the leader's log starts. So it needs a snapshot,
  and receives nothing until the next probe, which `Leadership.probe_installing` starts.

An accepted Append leads from any state to replicating.

Invariant: match < next. Up to `match` the peer's log is durable and equal to the leader's, unless its disk is damaged.
Only in that case does `match` fall; see `record_rejection`.
"""

from dataclasses import dataclass
from typing import Literal


@dataclass(slots=True)
class Progress:
    """How much of the log one peer has and what to send it next. `Leadership` keeps one for each peer."""

    next: int
    """The position of the next entry to send: Raft's nextIndex."""
    match: int = 0
    """The highest position that the peer has acknowledged: Raft's matchIndex."""
    state: Literal["probing", "replicating", "installing"] = "probing"
    is_awaiting_reply: bool = False
    """Whether an Append was sent since the last reply or the start of probing."""
    fetching_from: int | None = None
    """While set, entries from this position on are being read from the node's log for this peer."""
    lowest: bool = False
    """Whether the probe starts at the leader's oldest entry, so that there is nothing earlier to try.

    `Leadership.append_for` sets it when `next` is an entry that has been trimmed.
    """
    needs_append: bool = False
    """Whether to send an Append soon, even without entries, so that the peer learns how far it may trim."""

    def is_paused(self) -> bool:
        """Return whether sending must wait for a probe's reply, a log read or a snapshot installation."""
        is_probe_in_flight = self.is_awaiting_reply and self.state == "probing"
        return self.fetching_from is not None or self.state == "installing" or is_probe_in_flight

    def record_sent(self, last: int) -> None:
        """Record that an Append was sent. `last` is its last entry's position or, if empty, its previous position."""
        self.is_awaiting_reply = True
        self.needs_append = False
        self.next = last + 1

    def record_acceptance(self, match: int) -> bool:
        """Record that the peer's log is durable up to `match`. Return whether the match position advanced."""
        has_advanced = match > self.match
        if has_advanced:
            self.match = match
        if self.next <= self.match:
            self.next, self.fetching_from = self.match + 1, None
        self.is_awaiting_reply = False
        if self.state != "replicating":
            self._become_replicating()
        return has_advanced

    def record_rejection(self, agreed: int) -> None:
        """Step back after a rejected Append, which shows that the logs agree at most up to `agreed`.

        `agreed` is an upper bound, so the next probe may be rejected too. Delay can only make the bound too low: the
        peer may have accepted more entries since it sent the rejection.

        A peer that rejects the lowest Append needs a snapshot. If a delayed rejection wrongly suggests this, the peer
        then accepts the lowest Append, and `record_acceptance` returns it to replicating.

        A peer that rejects a probe may have lost what it acknowledged: damage in a log's last frame looks like
        an unfinished write. Lowering `match` is safe, because the commit position never falls.
        """
        if self.state == "probing" and self.is_awaiting_reply:
            self.match = min(self.match, agreed)
        position = max(self.match, min(self.next - 1, agreed)) + 1
        if self.lowest:
            self._become_installing(position)
        else:
            self.become_probing(position)

    def become_probing(self, position: int, *, lowest: bool = False) -> None:
        """Probe from `position` on."""
        self.state, self.next, self.lowest = "probing", position, lowest
        self.is_awaiting_reply, self.fetching_from = False, None

    def _become_replicating(self) -> None:
        self.state, self.lowest = "replicating", False

    def _become_installing(self, position: int) -> None:
        self.state, self.next, self.lowest = "installing", position, False
        self.is_awaiting_reply, self.fetching_from = False, None
