"""Turns the results of all stages into one verdict."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import NamedTuple

INTERRUPTED, BAD_USAGE, NOTHING_SELECTED = 2, 4, 5
"""Exit statuses of pytest."""
_CAUSES = {INTERRUPTED: "was interrupted", BAD_USAGE: "could not start with these arguments"}
FILES_SHOWN = 10


class Result(NamedTuple):
    """One phase of a test. A set-up or tear-down that went well has an empty `outcome`."""

    test: str
    outcome: str
    seconds: float
    skip_reason: str = ""

    @property
    def file(self) -> str:
        return self.test.partition("::")[0]


class Finished(NamedTuple):
    """A stage with its exit status."""

    name: str
    status: int
    results: Sequence[Result]


def has_passed(stages: Sequence[Finished]) -> bool:
    """Whether no stage failed, at least one had tests, and not all of those were skipped."""
    outcomes = {result.outcome for stage in stages for result in stage.results if result.outcome}
    return {stage.status for stage in stages} - {NOTHING_SELECTED} == {0} and outcomes != {"skipped"}


def summary(stages: Sequence[Finished], seconds: float) -> Iterator[str]:
    """Yield the slowest files, the skipped tests by reason, the failures and the verdict."""
    results = [result for stage in stages for result in stage.results]
    by_file: Counter[str] = Counter()
    for result in results:
        by_file[result.file] += result.seconds
    if by_file:
        yield "Slowest files, with their waits for a core:"
    yield from (f"  {took:5.0f} s  {file}" for file, took in by_file.most_common(FILES_SHOWN))
    skipped = [result for result in results if result.outcome == "skipped"]
    for reason, count in Counter(result.skip_reason for result in skipped).most_common():
        yield f"Skipped {count}: {reason}"
        yield from sorted({f"  {result.file}" for result in skipped if result.skip_reason == reason})
    for stage in stages:
        if stage.status not in (0, NOTHING_SELECTED):
            cause = _CAUSES.get(stage.status, f"failed with exit status {stage.status}")
            yield f"The stage '{stage.name}' {cause}."
            yield from sorted({f"  {each.test}" for each in stage.results if each.outcome in ("failed", "error")})
    counts = Counter(result.outcome for result in results if result.outcome)
    total = ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common()) or "no test ran"
    yield f"{'PASSED' if has_passed(stages) else 'FAILED'}: {total} in {seconds:.0f} s"
