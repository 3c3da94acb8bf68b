"""Runs each story of `trizone cluster recover`."""

import asyncio
import inspect
from functools import wraps

import pytest

from tests.simulation.identity.world import run_story
from tests.simulation.recovery_command import members, nodes

VIRTUAL_SECONDS_MAX = 400
QUICK = (nodes.partitions_with_a_majority_are_left_alone,)
STORIES = [
    pytest.param(story, id=name, marks=() if story in QUICK else pytest.mark.extended)
    for module in (nodes, members)
    for name, story in inspect.getmembers(module, inspect.iscoroutinefunction)
    if story.__module__ == module.__name__ and not name.startswith("_")
]


@pytest.mark.parametrize("story", STORIES)
def test_story(story):
    @wraps(story)
    async def bounded(site):
        await asyncio.wait_for(story(site), VIRTUAL_SECONDS_MAX)

    run_story(1, bounded)
