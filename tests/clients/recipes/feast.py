"""Feast materialises and serves through failovers, and every feature that is read has its latest value."""

import itertools
from pathlib import Path

from tests.clients.recipes.recipe import FAULTS, Load, Recipe, ask, is_answering, run, start, wait_for

CUSTOMERS = 20_000
"""Enough that materialising outlasts the command which sets a fault."""
SERVER = "http://127.0.0.1:6566"
DEFINITIONS = """
from feast import Entity, FeatureView, Field, FileSource, ValueType
from feast.types import Int64

customer = Entity(name="customer", value_type=ValueType.INT64)
source = FileSource(path="orders.parquet", timestamp_field="time")
orders = FeatureView(name="orders", entities=[customer], schema=[Field(name="total", dtype=Int64)], source=source)
"""
SOURCE = """
import pandas

times = pandas.Timestamp("2024-01-{day:02}", tz="UTC")
rows = dict(customer=range({count}), total=[each * {day} for each in range({count})], time=times)
pandas.DataFrame(rows).to_parquet("repository/orders.parquet")
"""
FEAST = ("feast", "--chdir=repository")


def write_source(day):
    """Give each customer the total of its number times the day."""
    run("python", "-c", SOURCE.format(day=day, count=CUSTOMERS))


def check(customers, day):
    request = {"features": ["orders:total"], "entities": {"customer": list(customers)}}
    answer = ask(f"{SERVER}/get-online-features", request)
    totals = answer["results"][answer["metadata"]["feature_names"].index("total")]["values"]
    assert totals == [each * day for each in customers]


def materialise_through(recipe, fault, day):
    def batches():
        return recipe.answers()["BatchWriteItem", ""]

    write_source(day)
    earlier = batches()
    materialising = start("materialize", *FEAST, "materialize", "2024-01-01T00:00:00", "2024-02-01T00:00:00")
    wait_for(lambda: batches() > earlier, "Feast writes")
    with recipe.without_leader(fault):
        at_fault = batches()
        assert materialising.wait() == 0
    assert batches() > at_fault, "the fault came too late"


def main():
    recipe = Recipe("Feast", "shop.orders")
    Path("repository").mkdir()
    Path("repository/feature_store.yaml").write_text(recipe.block("yaml"))
    Path("repository/definitions.py").write_text(DEFINITIONS)
    write_source(1)
    for _ in ("creates the table", "finds the table"):
        run(*FEAST, "apply")
    start("serve", *FEAST, "serve", "--no-access-log")
    wait_for(lambda: is_answering(f"{SERVER}/health"), "Feast serves")

    for day, fault in enumerate(FAULTS, start=1):
        materialise_through(recipe, fault, day)
        for first in range(0, CUSTOMERS, 1_000):
            check(range(first, first + 1_000), day)

    groups = itertools.cycle(range(first, first + 20) for first in range(0, CUSTOMERS, 20))
    with Load("reading 20 customers", lambda: check(next(groups), day)) as reading:
        recipe.fail_over_under(reading)
    run(*FEAST, "teardown")
    recipe.check_policy()


if __name__ == "__main__":
    main()
