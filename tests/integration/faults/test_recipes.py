"""Runs the recipes of docs/using/failure-recipes.md, and shows that they catch a careless program."""

import inspect
import re
from pathlib import Path

import pytest

from trizone import Cluster

pytestmark = pytest.mark.extended

PAGE = Path(__file__).parents[3] / "docs/using/failure-recipes.md"
PREAMBLE, *BLOCKS = re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL)
RECIPES = {re.match(r"def (\w+)", block)[1]: block for block in BLOCKS}
MISTAKES = {
    "test_batches": ("while pending", "if pending"),
    "test_counter": (r"orders\.meta.*", "orders.update_item(**add)"),
    "test_conflict": (r"range\(5\)", "range(1)"),
    "test_stale_read": (", ConsistentRead=True", ""),
    "test_stale_index": (r"found = \[.*", ""),
    "test_shard_split": (r"not in iterators and", "not in iterators and 'ParentShardId' not in shard and"),
    "test_lost_region": ("in tables:", "in tables[:1]:"),
}


@pytest.fixture
def trizone_cluster():
    with Cluster(lazy_partitions=False) as cluster:
        yield cluster


@pytest.fixture
def run(request):
    names = {}

    def argument(name):
        return (
            names["create_orders"](argument("trizone_cluster")) if name == "orders" else request.getfixturevalue(name)
        )

    def run(name, source):
        exec(PREAMBLE + source, names)
        names[name](*map(argument, inspect.signature(names[name]).parameters))

    return run


def test_there_are_ten_recipes_of_under_twenty_lines():
    assert [block.count("\n") < 20 for block in RECIPES.values()] == [True] * 10


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", RECIPES)
def test_the_assertions_of_a_recipe_hold(run, name):
    assert "    assert " in RECIPES[name]
    run(name, RECIPES[name])


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("name", MISTAKES)
def test_a_recipe_fails_for_a_careless_program(run, name):
    with pytest.raises(AssertionError):
        run(name, re.sub(*MISTAKES[name], RECIPES[name]))
