"""The CPU budgets of the tiers that CI runs, in calibrated seconds. Raise one only with a reason beside it."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from tests.tiers.results import COLLECTION, Finished


class Budget(NamedTuple):
    """What a whole tier and each of its tests may cost."""

    total_s: float
    test_s: float
    exceptions: dict[str, float]
    """Other limits for the tests whose names begin with these texts."""

    def limit_of(self, test: str) -> float:
        return next((limit for prefix, limit in self.exceptions.items() if test.startswith(prefix)), self.test_s)


EXPENSIVE_STANDARD_TESTS = {
    "tests/chaos/test_kills.py": 45,
    "tests/released/test_interfaces.py": 45,
    "tests/integration/testing/redirect/test_suites.py::test_a_suite_for_moto_runs_unchanged": 20,
    "tests/integration/testing/server/test_server.py": 20,
    "tests/integration/testing/check/test_example.py": 15,
    "tests/tidy/test_import": 15,
    "tests/simulation/control_plane/test_lazy_partitions.py": 15,
    # Fresh seeds differ in their length.
    "tests/simulation/regions/test_strong.py::test_the_invariants_hold": 30,
}
BUDGETS = {
    "standard": Budget(total_s=400, test_s=8, exceptions=EXPENSIVE_STANDARD_TESTS),
    # It also has each mutant's short run, the last release's tests, and one case of each cheap function.
    # It takes 965 s on an idle machine and 1,028 s beside other work, so 1,000 left no room for noise.
    "extended": Budget(total_s=1150, test_s=45, exceptions={"tests/integration/console/test_pages.py": 75}),
}


def calibrated_total_s(stages: Sequence[Finished], slowness: float) -> float:
    """Return what the stages cost. Each one's collection counts once, so that the number of cores does not matter."""
    total_s = 0.0
    for stage in stages:
        total_s += sum(result.cpu_s for result in stage.results if result.test != COLLECTION)
        total_s += max((result.cpu_s for result in stage.results if result.test == COLLECTION), default=0)
    return total_s / slowness


def excesses(budget: Budget, stages: Sequence[Finished], slowness: float) -> Iterator[str]:
    """Yield a sentence for each test that costs too much, and one if the whole tier does."""
    for stage in stages:
        for result in stage.results:
            cost_s = result.cpu_s / slowness
            limit_s = budget.limit_of(result.test)
            if cost_s > limit_s and result.test != COLLECTION:
                yield f"{result.test} took {cost_s:.1f} calibrated seconds, and may take {limit_s}."
    total_s = calibrated_total_s(stages, slowness)
    if total_s > budget.total_s:
        yield f"The tier took {total_s:.0f} calibrated seconds, and may take {budget.total_s}."
