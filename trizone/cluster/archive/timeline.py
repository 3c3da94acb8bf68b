"""Translates between the calendar and a table's archive times, and knows which times cannot be restored. Pure.

The *calendar* is the cluster's wall clock, in which users name the time to restore. The archiver records its jumps in
the `Timeline` of each table's manifest. A *doubt* is a period in which the calendar may have been wrong or was unknown,
or whose changes the archive lacks (a *gap*). A restore to such a time is refused. As a bound, 0 means "since the
beginning", and `FOREVER` "without an end".

Archive times order a table's changes, so they never fall. They equal the calendar's milliseconds until that is set
back, and are ahead of it by an *offset* from then on. No stored time is ever rewritten.

A jump ahead alone means that time has passed. A jump back proves that the calendar was wrong, before it or after it.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from trizone.cluster.archive.periods import FOREVER, Period, exact_time

JUMP_MS: Final = 30_000
"""Smaller steps count as the inaccuracy of clocks: the agreed time can move between zones that are 15 s off."""
JUMPS_MAX: Final = 32
UNDATED_MAX: Final = 32


class DoubtfulTimeError(Exception):
    """It is unknown what the table held at a time. The text names the period, and a gap or the clocks as the cause."""

    def __init__(self, after: int, before: int, *, is_gap: bool = False) -> None:
        ends = [f"after {exact_time(after)}"] if after > 0 else []
        ends += [f"before {exact_time(before)}"] if before < FOREVER else []
        cause = "the archive lacks the table's changes" if is_gap else "the cluster's clocks were unreliable"
        super().__init__(f"{cause} {' and '.join(ends) or 'so far'}")


class Jump(NamedTuple):
    """Between the archive times `first` and `last`, the calendar has jumped by `size`, which is negative if back."""

    first: int
    last: int
    size: int
    is_measured: bool
    """If not, no archiver was watching, and `size` includes the time that has really passed."""


class Timeline(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the archiver has seen of the calendar. Its fields are archive times. A doubt excludes its period's ends."""

    offset: int = 0
    """How far archive times are ahead of the calendar since the last jump."""
    jumps: tuple[Jump, ...] = ()
    undated: tuple[Period, ...] = ()
    """The periods whose changes have no exact times."""
    known_since: int = 0
    """Earlier times are in doubt, because their jumps are forgotten."""
    stopped_at: int = 0
    """Set while archive time stands still, because the region knows no agreed time."""
    gaps: tuple[Period, ...] = ()
    """The periods between those of a recovery window. A manifest stores none: they follow from its periods."""

    def with_gaps(self, gaps: Sequence[Period]) -> Timeline:
        """Return the timeline that also refuses the times in these gaps."""
        return replace(self, gaps=tuple(gaps))

    def with_jump(self, jump: Jump) -> Timeline:
        """Add a jump, and forget the oldest if there are too many."""
        jumps = (*self.jumps, jump)
        known_since = self.known_since
        if len(jumps) > JUMPS_MAX:
            # The doubts that rest on the forgotten jump must stay, so all times up to their end become doubtful.
            known_since = max([known_since, *(each.last for each in _misdated(jumps) if each.first <= jumps[0].first)])
            jumps = tuple(each for each in jumps[1:] if each.last > known_since)
        return replace(self, offset=self.offset - min(0, jump.size), jumps=jumps, known_since=known_since)

    def with_undated(self, period: Period) -> Timeline:
        """Add a period without exact times, and forget the shortest earlier one if there are too many."""
        apart = [each for each in self.undated if each.last <= period.first or period.last <= each.first]
        joined = [period, *(each for each in self.undated if each not in apart)]
        if len(apart) >= UNDATED_MAX:
            apart.remove(min(apart, key=lambda each: each.last - each.first))
        whole = Period(min(each.first for each in joined), max(each.last for each in joined))
        return replace(self, undated=tuple(sorted([*apart, whole])))

    def offset_at(self, time: int) -> int:
        """Return how far this archive time is ahead of what the calendar showed."""
        return self.offset + sum(jump.size for jump in self.jumps if jump.size < 0 and time < jump.last)

    def calendar_time(self, time: int) -> int:
        """Return what the calendar showed at this archive time."""
        return time - self.offset_at(time)

    def shown(self, period: Period) -> Period:
        """Return a period of archive times in the calendar, without a doubtful beginning."""
        last = self.calendar_time(period.last)
        return Period(min(self.calendar_time(self.first_reliable(period.first)), last), last)

    def unbroken(self, period: Period) -> list[Period]:
        """Return the parts of a period between the doubts, in order. Its last time always counts as restorable."""
        parts = [Period(max(each.first, period.first), min(each.last, period.last)) for each in self._reliable()]
        parts = [each for each in parts if each.first <= each.last]
        return parts if parts and parts[-1].last == period.last else [*parts, Period(period.last, period.last)]

    def archive_time(self, calendar_time: int) -> int:
        """Return the archive time that restores a time of the calendar. Raises DoubtfulTimeError."""
        before = FOREVER  # in the calendar, the start of the reliable period after the one being tried
        for first, last in reversed(list(self._reliable())):
            offset = self.offset_at(first)
            if calendar_time + offset > last:
                raise DoubtfulTimeError(last - offset, before, is_gap=self._is_in_gap(calendar_time + offset))
            if calendar_time + offset >= first or not first:  # a period from 0 has no lower bound
                return calendar_time + offset
            before = first - offset
        raise DoubtfulTimeError(0, before)

    def check_continuous(self, period: Period) -> None:
        """Raise DoubtfulTimeError if the calendar was set back between these archive times, or a gap lies there."""
        for gap in self.gaps:
            if period.first < gap.last and gap.first < period.last:
                raise DoubtfulTimeError(self.calendar_time(gap.first), self.calendar_time(gap.last), is_gap=True)
        for jump in self.jumps:
            if jump.size < 0 and period.first < jump.last <= period.last:
                after = max((each.last for each in self._reliable() if each.last < jump.last), default=0)
                raise DoubtfulTimeError(self.calendar_time(after), self.calendar_time(self.first_reliable(jump.last)))

    def first_reliable(self, time: int, calendar_time: int = 0) -> int:
        """Return the first archive time that is reliable and not before either argument; `time` if there is none."""
        for first, last in self._reliable():
            if (found := max(first, time, calendar_time + self.offset_at(first))) <= last:
                return found
        return time

    def _is_in_gap(self, time: int) -> bool:
        return any(gap.first < time < gap.last for gap in self.gaps)

    def _reliable(self) -> Iterator[Period]:
        """Yield the periods between the doubts, in order. Each has one offset."""
        doubts = [*_misdated(self.jumps), *self.undated, *self.gaps]
        if self.stopped_at:
            doubts.append(Period(self.stopped_at, FOREVER))
        first = self.known_since
        for doubt in sorted(doubts):
            if first <= doubt.first > 0:
                yield Period(first, doubt.first)
            first = max(first, doubt.last)
        if first < FOREVER:
            yield Period(first, FOREVER)


def _misdated(jumps: Sequence[Jump]) -> Iterator[Period]:
    """Yield the periods in which the calendar may have been wrong. A jump that undoes another is its correction."""
    unpaired: list[Jump] = []
    for jump in jumps:
        if undone := [each for each in unpaired if abs(each.size + jump.size) <= JUMP_MS]:
            error = max(undone, key=lambda each: (each.is_measured, each.first))
            unpaired.remove(error)
            yield Period(error.first, jump.last)
        else:
            unpaired.append(jump)
    ahead = [jump for jump in unpaired if jump.size > 0]
    yield from (_around(jump, ahead) for jump in unpaired if jump.size < 0)


def _around(back: Jump, ahead: Sequence[Jump]) -> Period:
    """Return the doubt that a jump back leaves if no jump `ahead` has just its size, as after a restart.

    It may correct an earlier jump, or a later one may correct it, so the doubt covers both. Without either, the
    calendar may have been ahead from the start.
    """
    large = [jump for jump in ahead if jump.size + back.size >= -JUMP_MS]
    # Of the jumps ahead that are at least as large, earlier ones may be the error, and later ones the correction.
    causes = [jump for jump in large if jump.first < back.first]
    corrections = [jump for jump in large if jump not in causes]
    if measured := [jump for jump in causes if jump.is_measured]:
        causes = measured  # an unmeasured jump may be mere downtime, so measured ones are the better evidence
        corrections = [jump for jump in corrections if jump.is_measured]
    partial_corrections = [jump for jump in ahead if jump.is_measured and jump.first > back.first]
    last = corrections[0].last if corrections else max(jump.last for jump in (back, *partial_corrections))
    if causes:
        return Period(causes[0].first, last)
    # A later jump of up to twice the size undoes this one. Its excess counts as the time that the restarts took.
    is_undone = bool(corrections) and corrections[0].size <= -2 * back.size
    return Period(back.first if is_undone else 0, last)
