"""The durations that elections and leases rest on, in seconds of a clock that also runs while the machine sleeps."""

from dataclasses import dataclass, replace
from typing import Final

DEFAULT_LEASE: Final = 0.600


@dataclass(frozen=True, slots=True)
class Timing:
    """Election and lease timing. For safety, all nodes of a cluster must use the same `drift`."""

    beat: float = 0.150
    """The interval between heartbeats."""
    lease: float = DEFAULT_LEASE
    """How long a leader may serve reads after sending a heartbeat that a majority has answered."""
    election_min: float = 0.700
    election_max: float = 1.100
    """Election timeouts are drawn at random between `election_min` and this."""
    drift: float = 0.01
    """How much faster or slower than real time any node's clock may run: 0.01 is one per cent."""
    flush_hang: float = 1.0
    """A leader whose log flush takes longer than this transfers its leadership. The host checks that."""
    scale: float = 1.0
    """The factor that these durations include. The host stretches its own timeouts by it too."""

    def __post_init__(self) -> None:
        if not 0 < self.beat < self.lease <= self.election_min <= self.election_max:
            raise ValueError("beat < lease <= election_min <= election_max must hold, all above zero")
        if not 0 <= self.drift < 1:
            raise ValueError("drift is a fraction of 1")

    def scaled(self, factor: float) -> Timing:
        """Return these durations, multiplied by `factor`."""
        return replace(
            self,
            beat=self.beat * factor,
            lease=self.lease * factor,
            election_min=self.election_min * factor,
            election_max=self.election_max * factor,
            flush_hang=self.flush_hang * factor,
            scale=self.scale * factor,
        )

    def wait_after_restart(self, former_lease: float) -> float:
        """Return how long a process must wait at its start, if it promised `former_lease` before.

        Afterwards, what is left of those promises is covered by the whole lease that a restarted voter reports.
        """
        return max(0.0, former_lease - self.lease) * (1 + self.drift) / (1 - self.drift)

    @property
    def voter_margin(self) -> float:
        """What a voter adds to a lease above the default, since a candidate's `drift_margin` may cover only that."""
        return max(0.0, self.lease - DEFAULT_LEASE) * 2 * self.drift / (1 - self.drift)

    @property
    def drift_margin(self) -> float:
        """What a new leader adds to the lease that a vote reports, in seconds.

        The old leader's slow clock stretches its lease to lease / (1 - drift). The voter's fast clock and the new
        leader's fast clock count real time up to (1 + drift) times. Of the lease L with `left` still to go, the new
        leader must therefore wait left + L * ((1 + drift) / (1 - drift) - 1).
        """
        return max(self.lease, DEFAULT_LEASE) * 2 * self.drift / (1 - self.drift)
