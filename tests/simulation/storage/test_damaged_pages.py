"""A damaged page on one node gives no wrong answer, and reaches no other replica."""

import pytest

from tests.simulation.scenarios.damaged_pages import DAMAGES, DROPPED_ROW, STALE_LEAF, run_case
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.storagenode.storage.integrity.page_table import PageTable

pytestmark = pytest.mark.extended


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    "seed", tiered((0, 1, DAMAGES.index("file: missing")), slow=range(3 * len(DAMAGES)), soak=range(500))
)
def test_no_counter_is_wrong(seed):
    run_case(seed)


MUTANTS = Mutants(run_case, seeds=range(30), controlled=True)
for damage in ("leaf key: flipped", STALE_LEAF, DROPPED_ROW):
    believing = replaced(PageTable, "require", lambda _self, _number, page: page)
    MUTANTS.add(f"a page is believed: {damage}", damage, "is missing|has a wrong count", believing)


class TestMutants(MutantTests):
    mutants = MUTANTS
