"""Finds the calls of a test that may have taken the last place below a limit. Pure.

Say that code counts a user's keys, and adds one if there are fewer than five. A test adds five, and sees the sixth
refused. Two overlapping calls do no harm while there is room for both, so only the fifth call shows the race.

A *series* is the calls that make the same read and then the same write. The call to try is one after which that read
leads to no write, or else the last of its series.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from heapq import nlargest
from typing import Final, NamedTuple, TypeAlias

from trizone.testing.check.model import SECOND_CALL, CallSite, Exchange, RecordedRun, SourceLine, Trial, joint_depth
from trizone.testing.check.races.windows import CALLS_MAX, RaceWindow, calls_of, first_windows, is_parallel_write
from trizone.testing.check.targets import Candidate

REFUSAL_SCORE: Final = 1_000_000
"""More than a series can have calls, so that a refusal outweighs any length."""

_Stack: TypeAlias = tuple[SourceLine, ...]


class _Question(NamedTuple):
    """What a read asks, without the values that may vary between calls, such as a time."""

    stack: _Stack
    keys: tuple[str, ...]
    sought: frozenset[tuple[str, str]]

    @classmethod
    def of(cls, read: Exchange) -> _Question:
        """Return the read's question."""
        return cls(read.stack, tuple(read.keys), frozenset(read.sought.items()))


class _LastPlace(NamedTuple):
    """A window that may be at a limit. That is likelier the higher its `score`."""

    window: RaceWindow
    score: int


def limit_candidates(test: str, run: RecordedRun) -> Iterator[Candidate]:
    """Yield a trial for each call that may be the last below a limit."""
    trial = Trial(test, "race", CallSite(), SECOND_CALL, 0, is_at_limit=True)
    for (read, write, _, _), score in nlargest(CALLS_MAX, _last_places(run), key=lambda each: each.score):
        depth = joint_depth(write, read)
        yield Candidate("race", write, trial.aimed_at(run, write), score, depth=depth, depth_max=depth)


def _last_places(run: RecordedRun) -> Iterator[_LastPlace]:
    """Yield the windows before a refusal, and those that end a series and are not alone in it."""
    latest: dict[_Question, dict[_Stack, _LastPlace]] = {}  # by the read, and then by the write
    lengths = Counter[tuple[_Question, _Stack]]()
    for call in calls_of(run, most=None):
        written = {each.stack for each in call if each.writes and not each.error}
        for question in dict.fromkeys(_Question.of(each) for each in call if not each.writes):
            earlier = latest.pop(question, {})
            refused = (place for stack, place in earlier.items() if stack not in written)
            yield from (place._replace(score=place.score + REFUSAL_SCORE) for place in refused)
        for window in first_windows(call):
            if is_parallel_write(window.write, call):
                continue
            question = _Question.of(window.read)
            stack = window.write.stack
            taken = max(lengths[question, stack], window.read.rows)  # a fixture may have taken the other places
            lengths[question, stack] += 1
            latest.setdefault(question, {})[stack] = _LastPlace(window, taken)
    yield from (place for places in latest.values() for place in places.values() if place.score)
