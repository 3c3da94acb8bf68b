"""Finds the places in a test's run at which another client could get between two requests of one call. Pure.

A call is one call from the test into the application, given as its `Exchange`s, the recorded requests. A page's `keys`
has the prefix that its items' keys share, and `found` has those keys.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from typing import Final, NamedTuple

from trizone.testing.check.model import FAILED_WRITE, SECOND_CALL, CallSite, Exchange, RecordedRun, Trial, joint_depth
from trizone.testing.check.targets import Candidate

CALLS_MAX: Final = 100
"""How many calls of one test get a trial."""
REQUESTS_MAX: Final = 200
"""How many requests of one call are searched."""
PARALLEL: Final = "one call makes this write in several threads or tasks"


class RaceWindow(NamedTuple):
    """A read, and a later write of the same call to the item `key`, which that read has returned or would return."""

    read: Exchange
    write: Exchange
    key: str
    is_first: bool
    """Whether this is the read's first window. A decision that the read has led to is reported only there."""


def items_read(read: Exchange) -> list[str]:
    """Return the keys of the items that a read has asked for, or that its page has returned."""
    return read.found if read.group == "page" else read.keys


def calls_of(run: RecordedRun, most: int | None = CALLS_MAX) -> list[list[Exchange]]:
    """Return the run's first calls. Those that overlap another are left out, since their order varies anyway."""
    exchanges = [each for each in run.exchanges if each.site is not None and each.origin.call]
    positions = defaultdict[str, list[int]](list)
    for position, each in enumerate(exchanges):
        positions[each.origin.call].append(position)
    unbroken = [each for each in positions.values() if each[-1] - each[0] < len(each)]
    return [exchanges[each[0] : each[-1] + 1][:REQUESTS_MAX] for each in unbroken[:most]]


def windows_of(call: list[Exchange]) -> Iterator[RaceWindow]:
    """Yield a window for each write of an item that was read, and for the first write into a range that was read."""
    readers: dict[str, Exchange] = {}  # by key: the item's first read since its last write
    ranges: list[Exchange] = []
    used: set[str] = set()  # the request ids of the reads that have a window
    for each in call:
        if each.error and not each.fault:  # a trial's own write counts even if its condition has failed
            continue
        if not each.writes:
            readers = dict.fromkeys(items_read(each), each) | readers
            if each.group == "page":
                ranges.append(each)
            continue
        pairs = [(readers.pop(key), key) for key in each.keys if key in readers]
        unused = [read for read in ranges if read.origin.request not in used]
        pairs += [(read, key) for read in unused for key in each.keys if key.startswith(tuple(read.keys))]
        if pairs:
            read, key = pairs[0]
            yield RaceWindow(read, each, key, is_first=read.origin.request not in used)
            used.add(read.origin.request)


def first_windows(call: list[Exchange]) -> list[RaceWindow]:
    """Return the first window for each stack of a write, since a loop needs only one."""
    first_by_stack = {each.write.stack: each for each in reversed(list(windows_of(call)))}
    return list(reversed(first_by_stack.values()))


def is_parallel_write(write: Exchange, call: list[Exchange]) -> bool:
    """Return whether the call makes this write in several threads or tasks, whose order varies."""
    return write.origin.is_parallel and sum(each.stack == write.stack for each in call) > 1


def race_candidates(test: str, run: RecordedRun) -> Iterator[Candidate]:
    """Yield the trials for each call. They blame the write in the function that leads to both requests."""
    second_call = Trial(test, "race", CallSite(), SECOND_CALL, 0)
    for call in calls_of(run):
        for read, write, _, _ in first_windows(call):
            depth = joint_depth(write, read)
            if is_parallel_write(write, call):
                yield Candidate("race", write, reason=PARALLEL, depth=depth, depth_max=depth)
                continue
            score = 1 + any(each.changes for each in write.effects)
            yield Candidate("race", write, second_call.aimed_at(run, write), score, depth=depth, depth_max=depth)
        if gap := _gap(call, list(windows_of(call))):
            marker, write = gap
            depth = joint_depth(write, marker)
            trial = replace(second_call, fault=FAILED_WRITE, refused=write.stack).aimed_at(run, call[0])
            yield Candidate("race", write, trial, depth=depth, depth_max=depth)


def _gap(call: list[Exchange], windows: list[RaceWindow]) -> tuple[Exchange, Exchange] | None:
    """Return the first write that a retry of the call would notice, and the next write from another line."""
    marker = None
    for each in call:
        if not each.writes or each.error:
            continue
        if marker is not None and each.stack != marker.stack and each.keys != marker.keys:
            return marker, each
        if marker is None and (each.condition == "other" or any(window.write is each for window in windows)):
            marker = each
    return None
