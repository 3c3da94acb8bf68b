"""Broken rules of the agreed time."""

from __future__ import annotations

from unittest.mock import patch

from tests.simulation.mutants.replication import patched
from trizone.cluster.timekeeping import agreed_clock, agreement, keeper
from trizone.cluster.timekeeping.agreed_clock import AgreedClock
from trizone.cluster.timekeeping.keeper import TimeKeeper
from trizone.storagenode.feeds import reader_loop
from trizone.storagenode.upkeep import ttl


def own_calendar():
    """Each process trusts its machine, as release 0.4.0 does."""
    return patch.object(AgreedClock, "wall", AgreedClock.calendar)


def offset_to_the_calendar():
    """The agreed time is kept on the calendar, and so jumps with it until the next comparison."""
    set_estimate = AgreedClock.set

    def set_offset(clock, estimate):
        set_estimate(clock, estimate)
        clock.known_offset_s = clock.offset_s()

    def wall(clock):
        return clock.calendar() - getattr(clock, "known_offset_s", 0)

    return patch.multiple(AgreedClock, set=set_offset, wall=wall)


def earliest_zone():
    """The earliest zone decides, instead of the median."""
    return patch.object(agreement, "_middles", lambda times: (times[0], times[0]))


def agreement_is_forgotten():
    """Of two differing zones the earlier counts, whatever was agreed before."""
    return patched(keeper, "decide", lambda decide: lambda times, _held: decide(times, None))


def nothing_is_taken_over():
    """A restarted process does not learn the agreed time from others."""
    return patch.object(TimeKeeper, "_take_over", lambda _keeper, _held: None)


def later_zone_is_guessed():
    """Without any agreement, the later of two zones counts."""
    return patch.object(agreement, "_middles", lambda times: (times[len(times) // 2],) * 2)


def stamps_before_the_first_comparison():
    """A node that has just started stamps writes with its own calendar."""
    return patch.object(AgreedClock, "may_stamp", lambda _clock: True)


def sleep_is_trusted():
    """A process believes its boot clock about the length of a suspend."""
    return patch.object(agreed_clock, "SLEEP_S", float("inf"))


def expiry_without_agreement():
    """Items expire by any estimate."""
    return patch.object(ttl, "may_delete_by_age", lambda _clock: True)


def trimming_without_agreement():
    """Streams are trimmed by any estimate."""
    return patch.object(reader_loop, "may_delete_by_age", lambda _clock: True)
