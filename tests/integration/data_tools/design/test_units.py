"""Predicted units and items equal the cluster's responses."""

import random
from contextlib import closing

import pytest

from tests.support.samples.designs import predicted, sized
from tests.support.tiers import tiered
from trizone import Cluster
from trizone.data_tools.design import writes
from trizone.data_tools.design.cluster_runs import checked_usage, client_of, create_tables

pytestmark = pytest.mark.extended

KB = 1_024
SEEDS = tiered([0, 3, 21, 83], slow=range(12), soak=range(200))
PUT, GET = {"put": "thing"}, {"read": "thing", "given": "id"}
MOVE = {"update": "thing", "set": ["a"]}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as running:
        yield running


@pytest.fixture
def checked(cluster):
    def check(document, split=False):
        prediction = predicted(document)
        create_tables(client, prediction.sample)
        for name, table in prediction.sample.design.tables.items():
            if split and not table.local_indexes:  # their collections cannot be divided
                cluster.split(name)
        return prediction.usage.patterns, checked_usage(client, prediction).patterns

    with closing(client_of(cluster.endpoint)) as client:
        yield check
        for name in client.call("ListTables")["TableNames"]:
            client.call("DeleteTable", TableName=name)


@pytest.mark.rotating_repeats
@pytest.mark.parametrize(
    ("design", "units"),
    [
        (sized(7 * KB, {"a": GET, "b": GET | {"consistent": True}, "c": GET | {"transaction": True}}), [1, 2, 4]),
        (sized(100, {"a": PUT, "b": PUT | {"transaction": True}, "c": MOVE}), [4, 5, 5]),
        (sized(100, {"a": PUT}, indexed=""), [1]),
        (sized(100, {"a": MOVE}, "KEYS_ONLY"), [3]),
        (sized(7 * KB, {"a": PUT}), [28]),
        (sized(7 * KB, {"a": PUT}, "KEYS_ONLY"), [10]),
    ],
)
def test_units_of_worked_examples(checked, design, units):
    _, patterns = checked(design)
    assert [(sum((each.read_units | each.write_units).values()), each.failure) for each in patterns] == [
        (each, "") for each in units
    ]


@pytest.mark.parametrize(("sort_key", "items_read", "units"), [("{date}", 4, 1.5), ("{state}#{date}", 3, 0.5)])
def test_a_query_pays_for_what_its_filter_drops(checked, sort_key, items_read, units):
    logs = [{"date": f"14:4{minute}", "state": "WARNING1"} for minute in range(3)]
    logs.append({"date": "14:55", "state": "NORMAL", "detail": "x" * 11_000})
    _, (use,) = checked(
        {
            "tables": {"logs": {"partition_key": "device", "sort_key": "SK"}},
            "entities": {"log": {"items": logs, "attributes": {"device": "d#12345", "SK": sort_key}}},
            "patterns": {"warnings": {"read": "log", "where": {"device": "d#12345", "state": "WARNING1"}}},
        }
    )
    assert (use.items_read, use.items_returned, use.read_units, use.failure) == (items_read, 3, {"": units}, "")


def test_a_wrong_prediction_fails_its_pattern(checked, monkeypatch):
    monkeypatch.setattr(
        "trizone.data_tools.design.cluster_runs.units_of",
        lambda change, **_: writes.units_of(change, transaction=False),
    )
    _, (use,) = checked(sized(100, {"a": PUT | {"transaction": True}}, indexed=""))
    assert use.failure == "The cluster consumed {'': 2.0} units, and {'': 1.0} were predicted."


def random_design(seed):
    """Names need placeholders, sizes cross the units' steps, and large designs need several pages."""
    choose = random.Random(seed)
    size = choose.choice([1, 900, 2_000, 4_000, 60_000])
    attributes = {
        "id": {"unique": choose.choice([True, "I{n:03}"])},
        "group": {"distinct": choose.choice([1, 3, 7]), "format": "G{n}", "skew": choose.choice([0, 1])},
        "size": {"distinct": 12},
        "status": {"choices": {"open": 2, "done": 1}},
        "a.b c": {"time": choose.choice(["day", "epoch"]), "days": 9},
        "shard": {"shards": 3} | choose.choice([{}, {"of": "id"}]),
        "rare": {"value": "{group}", "when": {"status": "done"}},
        "data": {"bytes": size + choose.randrange(200)},
        "more": {"choices": ["", "y" * 1_100]},
        "list": [1],
        "PK": choose.choice(["{group}", "P#{group}#{shard}", "ONE"]),
        "SK": choose.choice(["{id}", "{a.b c}#{id}", "S#{status}#{size:02}#{id}"]),
    }
    keys, indexes = ["group", "size", "status", "a.b c", "rare"], {}
    for number in range(choose.randrange(5)):
        first, second, third = choose.sample(keys, 3)
        shapes = [{"local": True, "sort_key": second}, {"partition_key": first}]
        shapes += [{"partition_key": first, "sort_key": each} for each in (second, [second, third])]
        shapes.append({"partition_key": [first, second], "sort_key": "SK"})
        indexes[f"index{number}"] = choose.choice(shapes) | {
            "projection": choose.choice(["ALL", "KEYS_ONLY", ["more"]])
        }
    patterns = {f"read{number}": random_read(choose, keys, indexes) for number in range(8)}
    changes = [{"set": [name]} for name in ("more", "data", "status", "size")] + [{"append": "list"}]
    writes_ = [{"put": "thing"}, {"delete": "thing"}, *({"update": "thing"} | each for each in changes)]
    for number, write in enumerate(choose.sample(writes_, 3)):
        patterns[f"write{number}"] = write | {"transaction": choose.random() < 0.3}
    return {
        "tables": {"things": {"partition_key": "PK", "sort_key": "SK", "indexes": indexes}},
        "entities": {"thing": {"count": choose.choice([5, 40]), "attributes": attributes}},
        "patterns": patterns,
    }


def random_read(choose, keys, indexes):
    *given, other = choose.sample([*keys, "id"], choose.randint(1, 3))
    pattern = {"read": "thing", "given": given, "scan": True, "consistent": choose.random() < 0.3}
    options = [{}, {"range": other}, {"order_by": other, "descending": choose.random() < 0.5}]
    if "size" not in given:
        options.append({"where": {"size": {choose.choice(["<", "<=", ">", ">="]): 6}}})
    pattern |= choose.choice(options) | choose.choice([{}, {"limit": choose.choice([1, 2, 5])}])
    pattern |= choose.choice([{}, {"attributes": ["more"]}, {"attributes": ["SK"]}])
    return pattern | (choose.choice([{}, {"index": choose.choice(sorted(indexes))}]) if indexes else {})


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("seed", SEEDS)
def test_generated_designs(checked, seed):
    prediction, actual = checked(random_design(seed), split=seed % 4 == 3)
    assert actual == prediction
    assert not [each for each in actual if each.failure.startswith(("It finds", "Its items"))]
    assert sum(not each.failure for each in actual) >= 3
