"""Which requests count as one site, within a run and from one run to the next."""

import random
import string

import orjson
import pytest

from trizone.testing.check.model import RecordedRun
from trizone.testing.check.recording.exchanges import exchange_of, members_of
from trizone.testing.check.request_shapes import ShapeNames, are_alike
from trizone.testing.check.search import SPELLINGS_MAX, TrialSearch
from trizone.testing.check.targets import CallRoutes

KEY = {"id": {"S": "a"}}


def exchange(operation, **body):
    return exchange_of(operation, *members_of(operation, orjson.dumps(body)), {}, None)


def site(operation, **body):
    return exchange(operation, **body).site


def scan(table="shop", **members):
    return site("Scan", TableName=table, **members)


def naming(*names):
    return {"ExpressionAttributeNames": {f"#{number}": name for number, name in enumerate(names)}}


def update(*names, expression="ADD #0 :0"):
    values = {"ExpressionAttributeValues": {":0": {"N": "1"}}}
    return {"TableName": "shop", "Key": KEY, "UpdateExpression": expression, **naming(*names), **values}


REQUESTS = {
    "filter": lambda name: scan(FilterExpression="attribute_exists (#0)", **naming(name)),
    "projection": lambda name: scan(ProjectionExpression="#0", **naming(name)),
    "key": lambda name: site(
        "Query",
        TableName="shop",
        KeyConditionExpression="#0 = :0",
        ExpressionAttributeValues={":0": {"S": "a"}},
        **naming(name),
    ),
    "update": lambda name: site("UpdateItem", **update(name)),
    "path": lambda name: site("UpdateItem", **update("totals", name, expression="ADD #0.#1 :0")),
    "condition": lambda name: site(
        "PutItem", TableName="shop", Item=KEY, ConditionExpression="attribute_not_exists(#0)", **naming(name)
    ),
    "transaction": lambda name: site(
        "TransactWriteItems", TransactItems=[{"Update": update("stock")}, {"Update": update(name)}]
    ),
    "batch": lambda name: site(
        "BatchGetItem", RequestItems={"shop": {"Keys": [KEY], "ProjectionExpression": "#0", **naming(name)}}
    ),
}


@pytest.mark.parametrize("kind", REQUESTS)
def test_the_names_behind_placeholders_tell_sites_apart(kind):
    paid, packed = REQUESTS[kind]("paid"), REQUESTS[kind]("packed")
    assert paid != packed
    assert paid.merged == packed.merged


def test_the_order_of_a_builders_terms_does_not_count_but_their_roles_do():
    both = "ADD #0 :0, #1 :0"
    assert site("UpdateItem", **update("a", "b", expression=both)) == site(
        "UpdateItem", **update("b", "a", expression=both)
    )
    mixed = "ADD #0 :0 REMOVE #1"
    assert site("UpdateItem", **update("a", "b", expression=mixed)) != site(
        "UpdateItem", **update("b", "a", expression=mixed)
    )


@pytest.mark.parametrize("names", [("2027-01-05", "2027-01-06"), ("7", "8"), ("user-1a2b3c4d", "user-9f8e7d6c")])
def test_dates_numbers_and_ids_as_names_are_data(names):
    assert len(set(map(REQUESTS["path"], names))) == 1


def test_names_that_are_data_get_a_bounded_number_of_trials():
    routes = CallRoutes(lambda each: each)
    writes = [exchange("UpdateItem", **update(name)) for name in string.ascii_letters]
    TrialSearch(routes, is_pytest=False).learn("", RecordedRun(writes, "passed"), is_comparable=True)
    assert sum(1 for each in routes.active if each.waiting) == SPELLINGS_MAX
    assert all(each.waiting or "placeholders" in each.failure for each in routes.active)


ALPHABETS = {
    "base32": string.ascii_uppercase + "234567",
    "letters": string.ascii_lowercase,
    "base36": string.ascii_lowercase + string.digits,
    "base64": string.ascii_letters + string.digits + "-_",
}


def runs_of(requests, alphabet, seed, count=6):
    """The sites of several runs. `requests` gets a function that fills a name's "{}" at random."""
    source = random.Random(seed)

    def named(pattern):
        return pattern.format(*("".join(source.choices(ALPHABETS[alphabet], k=12)) for _ in range(2)))

    return [requests(named) for _ in range(count)]


@pytest.mark.parametrize("alphabet", ALPHABETS)
@pytest.mark.parametrize("pattern", ["NAME-{}", "{}_NAME", "test.{}.NAME.{}", "NAME{}", "{}NAME"])
def test_tables_with_random_parts_keep_their_own_names_in_later_runs(alphabet, pattern):
    def requests(named):
        return [scan(named(pattern.replace("NAME", each))) for each in ("orders", "visits")] + [scan("fixed")]

    labels = []
    for seed in range(10):
        runs = runs_of(requests, alphabet, seed)
        shapes = ShapeNames(runs[0], runs[1])
        (names,) = {tuple(map(shapes.name_of, run)) for run in runs}
        assert ["orders" in names[0].table, "visits" in names[1].table, names[2].table] == [True, True, "fixed"], seed
        labels.append(names[0].table)
    assert all(are_alike(each, pattern.replace("NAME", "orders").format("*", "*")) for each in labels), labels


VARYING = {
    "a table for each test": lambda named: [scan(named("visits-{}")) for _ in range(40)],
    "index": lambda named: [scan(IndexName=named("by-day-{}"))],
    "placeholder": lambda named: [
        scan(FilterExpression=f"size({(name := named('#{}'))}) > n", ExpressionAttributeNames={name: "a"})
    ],
    "attribute": lambda named: [REQUESTS["path"](named("{}"))],
    "statement": lambda named: [site("ExecuteStatement", Statement=named('SELECT * FROM "visits-{}"'))],
    "two tables": lambda named: [
        site("BatchGetItem", RequestItems={named(each): {"Keys": [KEY]} for each in ("{}-users", "{}-orders")})
    ],
    "order": lambda named: [
        scan(FilterExpression=" AND ".join(sorted(("a = b", "c > d", "e < f", "g = h"), key=lambda _: named("{}"))))
    ],
}


@pytest.mark.parametrize("part", VARYING)
def test_whatever_varies_gives_one_site(part):
    for seed in range(5):
        runs = runs_of(VARYING[part], "base32", seed)
        shapes = ShapeNames(runs[0], runs[1])
        assert len({shapes.name_of(each) for run in runs for each in run}) == 1, seed


def test_a_time_in_a_name_is_left_out_as_a_whole():
    first, second, third = (scan(f"shop-2027-01-{time}") for time in ("05-06-59-58", "05-06-59-59", "06-07-00-01"))
    shapes = ShapeNames([first], [second])
    assert [shapes.name_of(each).table for each in (first, third)] == ["shop-*", "shop-*"]


def test_names_that_do_not_vary_stay():
    hexadecimal, only_once = scan("users-1a2b3c4d"), scan("audit", IndexName="by-day")
    shapes = ShapeNames([hexadecimal, only_once, scan("t-QWERTY")], [scan("users-9f8e7d6c"), scan("t-ASDFGH")])
    kept = [shapes.name_of(each) for each in (hexadecimal, only_once)]
    assert [each.table for each in kept] == ["users-*", "audit"]
