"""Compares a node's signs of slowness with those of nodes in other zones. Pure.

`meter.py` measures the *signs*: the delays of the event loop, the disk and the network. `judge.py` uses these functions
to decide whether the node is *impaired*, so that the partitions that it leads should move to other nodes.
"""

from collections.abc import Sequence
from math import inf
from typing import Final, NamedTuple

from trizone.cluster.impairments import Impairment
from trizone.cluster.net.link_quality import FAILED_S, SLOW_S

FLOORS: Final = {
    Impairment.SLOW_PROCESS: 0.3,
    Impairment.FAILING_LINKS: SLOW_S,
    Impairment.SLOW_DISK: 0.04,
    Impairment.SLOW_NETWORK: 0.05,
}
"""The least value that counts as slow, in the units of `Signs`. Clients barely notice less.

A slow process comes first, because it also delays what it measures of its disk and its network. Failing links come
next, because they alone rule out a hand-over.
"""
OWN_WORK_FACTOR: Final = 3.0
"""A second of CPU time explains this much lateness. So a process that gets a quarter of a core is only overloaded."""
TURNS_PER_MEASUREMENT: Final = 4
"""A flush or a round trip waits for the event loop about this often."""
INTERPRETER_LOCK_S: Final = 0.1
"""What the log's thread may wait for the interpreter lock during one flush, while the process is fully busy."""


class Signs(NamedTuple):
    """The share of the time by which timers ran late, and the seconds of a flush and of the shortest round trip.

    `transfer_s` is the transfer time of the best link (`link_quality.py`). It is 0 in a node's own signs while that is
    unknown, and infinite in a peer's, which then takes no part in the comparison.
    """

    late_share: float = 0.0
    disk_s: float = 0.0
    round_trip_s: float = 0.0
    transfer_s: float = 0.0

    def of(self, reason: Impairment) -> float:
        """Return the sign that points to this kind of slowness."""
        return {
            Impairment.SLOW_PROCESS: self.late_share,
            Impairment.SLOW_DISK: self.disk_s,
            Impairment.SLOW_NETWORK: self.round_trip_s,
            Impairment.FAILING_LINKS: self.transfer_s,
        }[reason]

    def without_own_work(self, cpu_share: float, timer_interval_s: float) -> Signs:
        """Return what the node's own load cannot explain. That load would follow its leaders to any other node."""
        # Estimate one turn of the event loop as a timer's delay: late_share = turn_s / (timer_interval_s + turn_s).
        turn_s = timer_interval_s * self.late_share / max(1 - self.late_share, 0.01)
        waiting_s = TURNS_PER_MEASUREMENT * turn_s
        return Signs(
            self.late_share - OWN_WORK_FACTOR * cpu_share,
            self.disk_s - waiting_s - INTERPRETER_LOCK_S * cpu_share,
            self.round_trip_s - waiting_s,
            self.transfer_s - waiting_s,
        )

    def suspicions(self) -> list[Impairment]:
        """Return the kinds of slowness whose signs reach their floors."""
        return [reason for reason, floor in FLOORS.items() if self.of(reason) >= floor]


class PeerState(NamedTuple):
    """What a node in another zone says about itself. Its `signs` include its own work."""

    zone: str
    signs: Signs
    impairment: str = ""
    """Why it is impaired; empty if it is not."""
    outlier_s: float = 0.0
    """For how long it has been much slower than its own peers."""


def is_outlier(own: Signs, reason: Impairment, peers: Sequence[PeerState], ratio: float) -> bool:
    """Return whether the node is `ratio` times slower than most of these peers.

    It is not if two other zones have a node like it, as the three replicas of a hot partition do.
    """
    peers = _measured(reason, peers)
    alike = [peer for peer in peers if peer.signs.of(reason) * ratio > own.of(reason)]
    return 2 * len(alike) < len(peers) and len({peer.zone for peer in alike}) < 2


def _measured(reason: Impairment, peers: Sequence[PeerState]) -> list[PeerState]:
    return [peer for peer in peers if peer.signs.of(reason) < inf]


def describe(reason: Impairment, own: Signs, peers: Sequence[PeerState]) -> str:
    """Return the node's measurement and the median of its peers', for an operator."""
    mine = own.of(reason)
    peers = _measured(reason, peers) or peers
    theirs = sorted(peer.signs.of(reason) for peer in peers)[len(peers) // 2]
    if reason is Impairment.SLOW_PROCESS:
        return f"its process stands still {mine:.0%} of the time, and those of other zones {theirs:.0%}"
    if reason is Impairment.FAILING_LINKS:
        own_text = "are lost or crawl" if mine >= FAILED_S else f"take {mine * 1000:,.0f} ms"
        others = f", and take {theirs * 1000:,.0f} ms between other nodes" if theirs < FAILED_S else ""
        return f"large messages on its best link {own_text}{others}"
    subject = "a flush of its log" if reason is Impairment.SLOW_DISK else "a round trip to its nearest peer"
    return f"{subject} takes {mine * 1000:,.0f} ms, and {theirs * 1000:,.0f} ms in other zones"
