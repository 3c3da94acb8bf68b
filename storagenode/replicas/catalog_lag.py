"""Finds the nodes whose catalog has stopped following auto-admin's, from what peers say in their replies to beats.

A leader takes its table's definition, its splits and its new members from its node's catalog. If that stands still
while a peer's has moved on, the leader holds all of them up. It therefore hands over to such a peer, and gets no leader
back. While auto-admin reaches nobody, the catalogs stay equal and nothing moves. Pure.
"""

from typing import Final, NamedTuple

LAG_AFTER_S: Final = 3.0
"""For how long the older of two catalogs must have stood still."""

type Position = tuple[int, int]
"""A catalog's epoch and version."""


class _Gap(NamedTuple):
    older: Position
    since: float


class CatalogLag:
    """Compares this node's catalog with those of its peers, by node id."""

    def __init__(self) -> None:
        self.own: Position = (0, 0)
        """This node's position at the last comparison."""
        self.ahead: set[int] = set()
        """The peers that have changes which this node does not get."""
        self.behind: set[int] = set()
        """The peers that do not get the changes which this node has."""
        self._of_peers: dict[int, Position] = {}
        self._gaps: dict[int, _Gap] = {}

    def hear(self, node: int, epoch: int, version: int) -> None:
        """Keep a peer's position. One without a catalog sends version 0."""
        if version:
            self._of_peers[node] = epoch, version
        else:
            self.forget(node)

    def forget(self, node: int) -> None:
        """Stop comparing with this peer."""
        self._of_peers.pop(node, None)

    def compare(self, own: Position, now: float, timer_scale: float) -> None:
        """Update `ahead` and `behind` for this node's present position."""
        self.own = own
        differing = {node: theirs for node, theirs in self._of_peers.items() if theirs != own}
        gaps = self._gaps = {node: self._gap(node, min(own, theirs), now) for node, theirs in differing.items()}
        lasting = {node for node, gap in gaps.items() if now - gap.since >= LAG_AFTER_S * timer_scale}
        self.ahead = {node for node in lasting if gaps[node].older == own}
        self.behind = lasting - self.ahead

    def _gap(self, node: int, older: Position, now: float) -> _Gap:
        """Return the gap to a peer. It begins anew whenever the older catalog advances."""
        known = self._gaps.get(node)
        return known if known is not None and known.older == older else _Gap(older, now)
