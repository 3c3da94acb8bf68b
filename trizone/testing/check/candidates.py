"""Proposes the trials of a check, from a test's run without faults. Pure.

A trial reruns the test with one fault at one call site. Each request allows certain faults: a batch can be left partly
unprocessed, a page can end early, and so on. `search.py` chooses among the proposals.

An `Exchange` is a recorded request with its reply. The rules in `kinds/` depend on these of its fields:

- `site` is the application's line that made the request, and None if the test itself made it.
- `origin.call` identifies one call from the test into the application ("" if unknown), and `origin.entry` names the
  called function. `origin.trigger` is set inside a stream's handler.
- `group` is "batch", "transaction", "page", or "" for a single item. A page's `keys` has the prefix of its items' keys.
- `start` and `next` are digests of a page's start key and continuation key, and "" on the first and the last page.
- `lag` names the fault that can make the read stale. It is "" for writes and consistent reads.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from trizone.testing.check.kinds.registry import FINDING_KINDS
from trizone.testing.check.kinds.stale_read import DecidingReads, stale_candidates
from trizone.testing.check.model import CallSite, Exchange, RecordedRun, SourceLine, Trial, rest_of_call
from trizone.testing.check.targets import Candidate

OCCURRENCES_MAX: Final = 200
"""The most requests of one site in one test that are considered."""


def candidates(test: str, run: RecordedRun, deciding: DecidingReads) -> Iterator[Candidate]:
    """Yield the candidates for each request of the application, in the order of the requests. Add to `deciding`."""
    requests = Counter[tuple[CallSite, tuple[SourceLine, ...]]]()
    write_numbers: dict[int, int] = {}  # by position in the run: a write's number among the application's writes
    for position, each in enumerate(run.exchanges):
        if (site := each.site) is None:
            continue
        callers = each.origin.callers
        occurrence = requests[site, callers]
        requests[site, callers] += 1
        if each.writes:
            write_numbers[position] = len(write_numbers)
        if occurrence >= OCCURRENCES_MAX:
            continue
        rest = rest_of_call(run.exchanges, position) if not each.writes else []
        for rules in FINDING_KINDS.values():
            for kind, fault, score, reason in rules.offers(each, rest):
                trial = Trial(test, kind, site, fault, occurrence, callers=callers) if fault else None
                wrappers = rules.wrappers(each.origin)
                depth = wrappers if wrappers <= len(callers) else 0  # otherwise only the test would be left to blame
                yield Candidate(kind, each, trial, score, reason, depth, rules.depth_max(each.origin))
        if each.lag:
            at_read = Trial(test, "stale-read", site, each.lag, occurrence, callers=callers)
            yield from stale_candidates(at_read, run.exchanges, position, write_numbers, deciding)


def aimed_by_content(trial: Trial, first: Exchange, undisturbed: RecordedRun) -> Trial:
    """Return the trial so that it finds its page or batch among parallel ones, whose order varies.

    `first` is that request in the test's first run. If its content varies too, the trial tries all of its call.
    """
    matching = [each for each in undisturbed.exchanges if trial.matches(each)]
    if trial.kind not in ("short-page", "unprocessed") or len(matching) < 2:
        return trial
    if sum(each.digest == first.digest for each in matching) == 1:
        return replace(trial, digest=first.digest)
    if not first.origin.is_parallel or trial.occurrence >= len(matching):
        return trial
    calls = [each.origin.call for each in matching]
    call = calls[trial.occurrence]
    return replace(trial, occurrence=calls.index(call), tries=calls.count(call))
