"""A damaged page on one node gives no wrong answer, and reaches no other replica.

After a stale leaf or a dropped row that holds only from the next scrub on, so clients wait for it.
"""

import asyncio
from contextlib import suppress
from unittest.mock import patch

import pytest

from tests.simulation.scenarios.damaged_pages import DAMAGES, DROPPED_ROW, STALE_LEAF, run_case
from tests.support.tiers import tiered
from trizone.storagenode.storage import lmdb_environment
from trizone.storagenode.upkeep.scrub import Scrub

pytestmark = pytest.mark.extended


@pytest.mark.parametrize(
    "seed", tiered((0, 1, DAMAGES.index("file: missing")), slow=range(3 * len(DAMAGES)), soak=range(500))
)
def test_no_counter_is_wrong(seed):
    run_case(seed)


async def never(*_):
    await asyncio.Event().wait()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("owner", "name", "broken", "damage"),
    [
        (lmdb_environment, "require_absent", lambda *_: None, "leaf key: flipped"),
        (Scrub, "run", never, STALE_LEAF),
        (Scrub, "run", never, DROPPED_ROW),
    ],
)
def test_a_broken_check_is_found(owner, name, broken, damage):
    def fails(seed):
        with suppress(AssertionError), patch.object(owner, name, broken):
            run_case(seed, damage)
            return False
        return True

    run_case(next(filter(fails, range(30))), damage)
