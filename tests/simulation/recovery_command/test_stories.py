"""Runs each story of `trizone cluster recover`."""

import asyncio
import inspect
from functools import wraps

import pytest

from tests.simulation.identity.world import run_story
from tests.simulation.recovery_command import members, nodes

VIRTUAL_SECONDS_MAX = 400
IN_CI = (
    nodes.a_plan_changes_nothing_and_a_repetition_reports,
    nodes.wrong_names_are_refused,
    nodes.the_survivors_are_upgraded_after_the_loss,
    members.a_restarted_member_lags_behind_a_node_beside_empty_members,
    members.no_member_survives_and_two_return_where_only_the_router_reaches_them,
    members.the_only_member_is_replaced_by_an_empty_one,
    members.the_lost_leader_leaves_its_streams_open,
    members.a_majority_of_members_is_never_forced,
)
STORIES = [
    pytest.param(story, id=name, marks=pytest.mark.extended if story in IN_CI else pytest.mark.slow)
    for module in (nodes, members)
    for name, story in inspect.getmembers(module, inspect.iscoroutinefunction)
    if story.__module__ == module.__name__ and not name.startswith("_")
]


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("story", STORIES)
def test_story(story):
    @wraps(story)
    async def bounded(site):
        await asyncio.wait_for(story(site), VIRTUAL_SECONDS_MAX)

    run_story(1, bounded)
