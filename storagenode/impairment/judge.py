"""Decides when a node becomes impaired by slowness or a hung disk, and when it returns. Pure.

An *outlier* is much slower than its peers in other zones. It is impaired once that has lasted, unless another zone
already is. It returns after a *probation* without symptoms, which doubles each time that it is impaired again.

An *impaired* node hands its leaders to others. It is *sick* while the cause lasts, and stays impaired during the
probation. `monitor.py` calls `examine` twice a second with the node's *signs*: the delays of its event loop, disk and
network. Their `suspicions()` are the kinds of `SLOWNESS` whose signs are high enough for clients to notice.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from trizone.cluster.impairments import SLOWNESS, Impairment
from trizone.replication.lease import NEVER
from trizone.storagenode.impairment.signs import PeerState, Signs, describe, is_outlier

HUNG_AFTER_S: Final = 10.0
"""A disk that gives no answer for this long is hung, whatever the peers' disks do."""
RATIO_TO_ENTER, RATIO_TO_STAY = 5.0, 2.0
"""How many times slower than its peers an outlier is. The gap keeps a node near the limit from coming and going."""
PROBATION_MIN_S, PROBATION_MAX_S = 10.0, 640.0
FORGIVEN_AFTER_S: Final = 1800.0
"""After this long in service, the next probation is the shortest again."""


class Examination(NamedTuple):
    """One round of measurements. `unexplained` are the `measured` signs without the node's own work."""

    measured: Signs
    unexplained: Signs
    disk_busy_s: float = 0.0
    """For how long the log's thread has been waiting for the disk."""


class Judge:
    """The state of one node in `zone`. With an `impaired_after_s` of 0, only a hung disk impairs it."""

    def __init__(self, zone: str, impaired_after_s: float) -> None:
        self.reason: Impairment | None = None
        """Why the node is impaired; None if it is not."""
        self.detail = ""
        self.hung_s = 0.0
        """For how long the disk has hung; 0 if it does not."""
        self.symptom = ""
        """For operators: describes a lasting slowness that does not impair the node, as when its peers are slow too."""
        self._slow_since: float | None = None
        self._zone = zone
        self._impaired_after_s = impaired_after_s
        self._outlier_since: float | None = None
        self._sick_at = self._returned_at = NEVER
        self._disk_busy_s = 0.0  # at the last examination
        self._examined_at = NEVER
        self._is_sick = False
        self._probation_s = PROBATION_MIN_S

    def outlier_s(self, now: float) -> float:
        """Return for how long the node has been an outlier without a break."""
        return 0.0 if self._outlier_since is None else now - self._outlier_since

    def probation_left_s(self, now: float) -> float:
        """Return the time until an impaired node that is well again returns; otherwise 0."""
        if self.reason is None or self._is_sick:
            return 0.0
        return max(0.0, self._sick_at + self._probation_s - now)

    def examine(self, found: Examination, peers: Sequence[PeerState], now: float) -> None:
        """Update the state from new measurements, and the latest ones of the peers in other zones."""
        self.hung_s = self._hung_s(found, now)
        self._disk_busy_s, self._examined_at = found.disk_busy_s, now
        slowness = None if self.hung_s else self._slowness(found, peers)
        if slowness is None:
            self._outlier_since = None
        elif self._outlier_since is None:
            self._outlier_since = now
        self._is_sick = False
        if self.hung_s:
            self._impair(Impairment.HUNG_DISK, f"its disk has hung for {self.hung_s:,.0f} s", now)
        elif self.reason is not None and self._must_yield(peers, now):
            self._return(now)
        elif slowness is not None and self._is_confirmed(peers, now):
            self._impair(slowness, describe(slowness, found.measured, peers), now)
        elif self.reason is not None and slowness is None and now - self._sick_at >= self._probation_s:
            self._return(now)
        self.symptom = self._symptom(found, peers, now)

    def _symptom(self, found: Examination, peers: Sequence[PeerState], now: float) -> str:
        """Describe a slowness that has lasted for so long that an outlier would have been impaired for it."""
        suspicions = found.unexplained.suspicions()
        if not (suspicions and peers and self._impaired_after_s) or self._is_sick:
            self._slow_since = None
            return ""
        if self._slow_since is None:
            self._slow_since = now
        has_lasted = now - self._slow_since >= 2 * self._impaired_after_s
        return describe(suspicions[0], found.measured, peers) if has_lasted else ""

    def _hung_s(self, found: Examination, now: float) -> float:
        """Return for how long the disk has hung, or 0. It counts as hung until a flush takes under `HUNG_AFTER_S`."""
        if self.hung_s and max(found.disk_busy_s, found.measured.disk_s) >= HUNG_AFTER_S:
            return self.hung_s + now - self._examined_at
        # Two examinations in a row must see the wait.
        # A process that was suspended in the middle of a flush sees a long wait only once.
        was_waiting = self._disk_busy_s >= HUNG_AFTER_S / 2
        return found.disk_busy_s if was_waiting and found.disk_busy_s >= HUNG_AFTER_S else 0.0

    def _slowness(self, found: Examination, peers: Sequence[PeerState]) -> Impairment | None:
        """Return the first kind of slowness in which the node is an outlier now."""
        if not self._impaired_after_s:
            return None
        for reason in found.unexplained.suspicions():
            ratio = RATIO_TO_STAY if reason is self.reason else RATIO_TO_ENTER
            if is_outlier(found.unexplained, reason, peers, ratio):
                return reason
        return None

    def _is_confirmed(self, peers: Sequence[PeerState], now: float) -> bool:
        """Return whether an outlier has been one for long enough, and no other zone comes first.

        Of two zones that fall sick together, the one whose name sorts first is impaired.
        """
        if self.outlier_s(now) < self._impaired_after_s:
            return False
        if self.reason in SLOWNESS:  # it is already impaired
            return True
        return not any(peer.impairment in SLOWNESS or (peer.outlier_s and peer.zone < self._zone) for peer in peers)

    def _must_yield(self, peers: Sequence[PeerState], now: float) -> bool:
        """Return whether this node must return to service early, since only one zone may be impaired for slowness.

        It yields to an impaired zone whose name sorts first, and to a lasting outlier if it is only on probation.
        """
        if self.reason in SLOWNESS and any(peer.impairment in SLOWNESS and peer.zone < self._zone for peer in peers):
            return True
        is_well = self._outlier_since is None and now - self._sick_at >= self._impaired_after_s
        return is_well and any(peer.outlier_s >= self._impaired_after_s for peer in peers)

    def _impair(self, reason: Impairment, detail: str, now: float) -> None:
        if self.reason is None:
            is_relapse = now - self._returned_at < FORGIVEN_AFTER_S
            self._probation_s = min(2 * self._probation_s, PROBATION_MAX_S) if is_relapse else PROBATION_MIN_S
        self.reason, self.detail = reason, detail
        self._is_sick, self._sick_at = True, now

    def _return(self, now: float) -> None:
        self.reason, self.detail = None, ""
        self._returned_at = now
