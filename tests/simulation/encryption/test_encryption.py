"""Locked tables harm nothing and lose nothing, and existing tables get encrypted, whatever breaks meanwhile."""

import asyncio

import pytest

from tests.simulation.checkers.plain_data import claims_encryption, plain_copies
from tests.simulation.encryption.stories import STORIES, restart, tell
from tests.simulation.harness.seeds import ENCRYPTION_FAILED, fresh_seeds
from tests.simulation.mutants.encryption import CALM, CHANGING, MUTANTS, STORY_MUTANTS
from tests.simulation.scenarios.encryption import run_encryption
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from tests.support.waiting import until

pytestmark = pytest.mark.extended


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("story", STORIES)
def test_story(story):
    tell(story)


@pytest.mark.parametrize("seed", tiered(fresh_seeds(1), slow=ENCRYPTION_FAILED, soak=range(1, 21)))
def test_no_guarantee_is_broken(seed):
    outcome = run_encryption(seed)
    assert not outcome.violations, outcome.report()


class TestStoryMutants(MutantTests):
    mutants = STORY_MUTANTS


class TestMutants(MutantTests):
    mutants = MUTANTS


@pytest.mark.slow
@pytest.mark.parametrize("plan", [CALM, CHANGING])
def test_without_its_mutant_a_plan_finds_nothing(plan):
    outcome = run_encryption(1, plan)
    assert not outcome.violations, outcome.report()


@pytest.mark.parametrize("seed", tiered(slow=[0], soak=[1, 2]))
def test_plain_entries_go_soon_after_their_retention_under_load(seed):
    async def story(made):
        cluster, now = made.cluster, asyncio.get_running_loop().time
        await made.start()
        await made.write(40)
        cluster.keys.configured = True
        for member in (cluster.auto_admin, *cluster.nodes):
            await made.write(5)
            await restart([member], power_lost=False)
            await asyncio.sleep(2.0)
        assert await until(
            lambda: all(each.store.encrypted for node in cluster.nodes for each in node.hosted_all()), 30
        )
        rewritten = now()
        while not claims_encryption(cluster):
            assert now() - rewritten < 90 + 10
            assert await made.put(40)
            await asyncio.sleep(0.5)
        assert now() - rewritten > 90
        assert not [found for member in cluster.nodes for found in plain_copies(member)]

    tell(story, seed=seed, partitions=3, zones=(2, 2, 2), log_keep_seconds=90.0, log_bytes_max=64 << 20)
