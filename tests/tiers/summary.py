"""Turns the results of all stages into one verdict."""

import shlex
from collections import Counter
from collections.abc import Iterator, Sequence

from tests.tiers.results import COLLECTION, Finished, Result

INTERRUPTED, BAD_USAGE, NOTHING_SELECTED = 2, 4, 5
"""Exit statuses of pytest."""
_CAUSES = {INTERRUPTED: "was interrupted", BAD_USAGE: "could not start with these arguments"}
FILES_SHOWN = 10


def _latest(stages: Sequence[Finished]) -> list[Result]:
    """Return the last result of each test in each stage. A resumed stage also has earlier ones."""
    by_test = {(stage.name, result.test): result for stage in stages for result in stage.results}
    return [result for result in by_test.values() if result.test != COLLECTION]


def has_passed(stages: Sequence[Finished], *, may_skip_all: bool = False) -> bool:
    """Whether no stage failed, at least one had tests, and not all of those were skipped, unless they may be."""
    statuses = {stage.status for stage in stages}
    outcomes = {result.outcome for result in _latest(stages)}
    had_tests = 0 in statuses or "passed" in outcomes
    return statuses <= {0, NOTHING_SELECTED} and had_tests and (may_skip_all or outcomes != {"skipped"})


def was_interrupted(stages: Sequence[Finished]) -> bool:
    """Whether a stage was interrupted or killed."""
    return any(stage.status == INTERRUPTED or stage.status < 0 for stage in stages)


def summary(stages: Sequence[Finished]) -> Iterator[str]:
    """Yield the most expensive files, the skipped tests by reason, and the failures."""
    results = _latest(stages)
    yield from _expensive_files(results)
    skipped = [result for result in results if result.outcome == "skipped"]
    for reason, count in Counter(result.skip_reason for result in skipped).most_common():
        yield f"Skipped {count}: {reason}"
        yield from sorted({f"  {result.file}" for result in skipped if result.skip_reason == reason})
    for stage in stages:
        yield from _failures(stage)


def repeating_commands(stages: Sequence[Finished]) -> Iterator[str]:
    """Yield a shell command for each failed test, which runs it as CI does."""
    for test in sorted({result.test for result in _latest(stages) if result.has_failed}):
        yield f"tools/test only {shlex.quote(test)}"


def verdict(stages: Sequence[Finished], seconds: float, *, passed: bool) -> str:
    """Return the last line of a tier's output."""
    counts = Counter(result.outcome for result in _latest(stages))
    total = ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common()) or "no test ran"
    return f"{'PASSED' if passed else 'FAILED'}: {total} in {seconds:.0f} s"


def _expensive_files(results: Sequence[Result]) -> Iterator[str]:
    cpu_s: Counter[str] = Counter()
    seconds: Counter[str] = Counter()
    for result in results:
        cpu_s[result.file] += result.cpu_s
        seconds[result.file] += result.seconds
    if results:
        yield "Most expensive files:"
    for file, cost_s in cpu_s.most_common(FILES_SHOWN):
        yield f"  {cost_s:4.0f} s of CPU in {seconds[file]:4.0f} s  {file}"


def _failures(stage: Finished) -> Iterator[str]:
    failing = {result.test for result in _latest([stage]) if result.has_failed}
    if recovered := {result.test for result in stage.results if result.has_failed} - failing:
        yield "Failed before an interruption, but not afterwards:"
        yield from (f"  {test}" for test in sorted(recovered))
    if stage.status not in (0, NOTHING_SELECTED):
        cause = _CAUSES.get(stage.status, f"failed with exit status {stage.status}")
        yield f"The stage '{stage.name}' {cause}."
        yield from (f"  {test}" for test in sorted(failing))
