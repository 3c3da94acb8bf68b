"""Decides with which other processes a service shares leases (`replication/lease.py`)."""

from trizone.cluster.runtime.clock import Clock
from trizone.cluster.settings import Settings
from trizone.replication.lease import ANY_CLOCK, NO_CLOCK


def lease_clock(settings: Settings, clock: Clock, address: str) -> str:
    """Return the name of the clock for the heartbeats of a process that its peers reach at `address`."""
    match settings.consistent_reads:
        case "confirm":
            return NO_CLOCK
        case "lease":
            return ANY_CLOCK
        case "auto":
            return clock.machine(address) or NO_CLOCK
