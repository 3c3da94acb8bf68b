"""A damaged page on one node gives no wrong answer, and reaches no other replica.

After a stale leaf or a dropped row that holds only from the next scrub on, so clients wait for it.
"""

import asyncio

import pytest

from tests.simulation.scenarios.damaged_pages import DAMAGES, DROPPED_ROW, STALE_LEAF, run_case
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.storagenode.storage import lmdb_environment
from trizone.storagenode.upkeep.scrub import Scrub

pytestmark = pytest.mark.extended


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    "seed", tiered((0, 1, DAMAGES.index("file: missing")), slow=range(3 * len(DAMAGES)), soak=range(500))
)
def test_no_counter_is_wrong(seed):
    run_case(seed)


async def never(*_):
    await asyncio.Event().wait()


MUTANTS = Mutants(run_case, seeds=range(30), controlled=True)
MUTANTS.add(
    "a missing key is believed",
    "leaf key: flipped",
    "is missing|has a wrong count",
    replaced(lmdb_environment, "require_absent", lambda *_: None),
)
MUTANTS.add("no scrub finds a stale leaf", STALE_LEAF, "is missing|has a wrong count", replaced(Scrub, "run", never))
MUTANTS.add("no scrub finds a dropped row", DROPPED_ROW, "is missing|has a wrong count", replaced(Scrub, "run", never))


class TestMutants(MutantTests):
    mutants = MUTANTS
