"""Two clusters get the same seeded gets and batches. Only one has the feature level for groups, and nobody can tell."""

import asyncio
from collections import Counter
from itertools import product
from random import Random
from unittest.mock import patch

import orjson
import pytest

from tests.simulation.gets.shop import USERS, run
from tests.support.tiers import tiered
from trizone.cluster.faults.messages import FaultState
from trizone.cluster.faults.model import Fault
from trizone.cluster.faults.slow_disk import SyncDelay
from trizone.router.apis.dynamodb import batch_get_item
from trizone.router.grouped_gets import GroupedGets
from trizone.storagenode.faults import NodeFaults

TABLES = {"texts": ("p:S",), "numbers": ("p:N", "s:B"), "binaries": ("p:B", "s:N")}
STORED = {"S": ["a", "é😀"], "N": ["1", "-0.5"], "B": ["AQ==", "/+8="]}
FURTHER = {"S": ["missing", "x" * 2048], "N": ["1.00", "-5E-1", "7"], "B": ["AR==", "AAAA"]}
WRONG_VALUES = [None, "a", {}, {"S": ""}, {"S": 1}, {"N": "x"}, {"B": "?"}, {"S": "a", "N": "1"}, {"S": "x" * 2049}]
WRONG_VALUES += [{"S": "a", "N": None}, {"S": "a", "X": 1}, {"NULL": True}, {"N": "1E200"}, {"B": ""}]
ARN = "arn:aws:dynamodb:us-east-1:000000000000:table/"
CONSISTENCIES = [{}, {"ConsistentRead": True}, {"ConsistentRead": False}]
PROJECTIONS = [
    {},
    {"ProjectionExpression": "p"},
    {"ProjectionExpression": "absent"},
    {"ProjectionExpression": "#v, m.l[1]", "ExpressionAttributeNames": {"#v": "v"}},
    {"ProjectionExpression": "#v, m.l[1]", "ExpressionAttributeNames": {"#v": "p"}},
    {"AttributesToGet": ["p", "v"]},
]
CAPACITIES = [{}, *({"ReturnConsumedCapacity": each} for each in ("NONE", "TOTAL", "INDEXES"))]
UNUSUAL_READS = [
    *({"ConsistentRead": each} for each in (None, 0, 1, "true", [])),
    *({"ProjectionExpression": each} for each in (None, "", 5, "#unnamed", "p, p", "p.below", "size")),
    {"ExpressionAttributeNames": {"#unused": "p"}},
    {"ProjectionExpression": "p", "AttributesToGet": ["p"]},
    {"AttributesToGet": []},
    {"Unknown": 1},
]
UNUSUAL_REQUESTS = [{"ReturnConsumedCapacity": each} for each in (None, "ALL", 1)] + [{"Unknown": 1}]
WRONG_NAMES = ["", "unknown", "arn:aws:dynamodb:eu-west-1:1:table/texts"]
WRONG_KEYS = [None, {}, [], "p", {"other": {"S": "a"}}]
NO_REQUESTS = [b"", b"[]", b"{}", b"{", b'"text"', b'{"TableName":"texts"}', b'{"TableName":"\xff"}']
NO_REQUESTS += [b'{"RequestItems":%b}' % each for each in (b"{}", b"[]", b'{"texts":null}', b'{"texts":{}}')]


def drawn_key(random, table, *values):
    kinds = dict(each.split(":") for each in TABLES[table])
    return {name: {kind: random.choice(random.choice(values)[kind])} for name, kind in kinds.items()}


def drawn_read(random, projections):
    """Return a table's name or ARN, some of its keys, and how to read them. A few of each are wrong."""
    table = random.choice(list(TABLES))
    name = random.choice([table, table, ARN + table])
    keys = [drawn_key(random, table, STORED, STORED, FURTHER) for _ in range(random.choice([1, 1, 2, 3]))]
    members = random.choice(CONSISTENCIES) | random.choice(projections)
    match random.randrange(24):
        case 0 | 1 | 2:
            members |= random.choice(UNUSUAL_READS)
        case 3 | 4:
            keys[0]["p"] = random.choice(WRONG_VALUES)
        case 5:
            keys[0] = random.choice(WRONG_KEYS)
        case 6:
            name = random.choice(WRONG_NAMES)
    return name, keys, members


def drawn_get(random):
    name, keys, members = drawn_read(random, PROJECTIONS)
    if random.randrange(40) == 0:
        name = random.choice([None, 5, []])
    return {"TableName": name, "Key": keys[0], **members}


def drawn_batch(random):
    tables = {}
    for _ in range(random.choice([1, 1, 2, 3])):
        name, keys, members = drawn_read(random, PROJECTIONS)
        if random.randrange(20) == 0:
            many = [{"p": {"S": str(number)}} for number in range(random.choice([60, 100, 101]))]
            name, keys = random.choice(["texts", ARN + "texts"]), random.choice([many, many, [], None, {}, "p"])
        tables[name] = {"Keys": keys, **members}
    return {"RequestItems": tables}


def drawn_request(random, shop):
    operation, draw = random.choice([("GetItem", drawn_get), ("BatchGetItem", drawn_batch)])
    body = draw(random) | random.choice(CAPACITIES)
    options = {"user": random.choice(["admin", "reader", random.choice(["stranger", *(user.name for user in USERS)])])}
    match random.randrange(24):
        case 0:
            body |= random.choice(UNUSUAL_REQUESTS)
        case 1:
            body = random.choice(NO_REQUESTS)
        case 2:
            options |= random.choice([{"secret": "wrong"}, {"origin": "https://page.example"}])
    return shop.request(body, operation, **options)


def counts(shop):
    """Return the router's metrics other than times, its refusals, and the units and throttles of all nodes."""
    samples = [sample for family in shop.router.requests.collect() for sample in family.samples]
    counted = [each for each in samples if "seconds" not in each.name or each.name.endswith("_count")]
    found = Counter({(each.name, *each.labels.values()): each.value for each in counted})
    found.update(shop.router.guard.refusals if shop.router.guard else {})
    gates = [hosted.meter.reads for node in shop.cluster.nodes for hosted in node.hosted_all()]
    for totals in {id(gate._totals): gate._totals for gate in gates}.values():
        found.update(totals.throttled, units=totals.consumed)
    return found


def compare(story, **settings):
    """Check that both paths give the same. Return the responses, and how many gets were answered in groups."""

    async def observed(shop):
        answers = await story(shop)
        ids = [each.request_id for each in answers if each.status == 200]
        assert len(set(ids)) == len(ids)
        return [(each.status, each.body, each.lines) for each in answers], counts(shop), shop.router.gets.answered

    with patch.object(GroupedGets, "start", lambda _, requests: requests):
        alone = run(observed, **settings)
    answers, counted, grouped = run(observed, **settings)
    assert (answers, counted, 0) == alone
    return Counter(orjson.loads(body).get("__type", "").rpartition("#")[2] for _, body, _ in answers), grouped


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("auth", ["enforce", "warn", "off"])
def test_responses_permissions_and_metrics_are_the_same(auth):
    async def story(shop):
        random, answers = Random(auth), []
        for table, keys in TABLES.items():
            nested = {"m": {"M": {"l": {"L": [{"N": "1"}, {"N": "2"}]}}}}
            items = [drawn_key(random, table, STORED) | {"v": {"S": "x" * 1500 * size}} | nested for size in range(8)]
            await shop.create(table, keys, items)
        denial = {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:*GetItem", "Resource": "*"}
        for size in (2, 5, 40, 400, 100):  # the largest passes through the fair queue
            answers += await shop.send([drawn_request(random, shop) for _ in range(size)])
            if size == 400:
                policy = orjson.dumps({"Version": "2012-10-17", "Statement": [denial]}).decode()
                await shop.call("PutResourcePolicy", {"ResourceArn": ARN + "numbers", "Policy": policy})
        return answers

    outcomes, grouped = compare(story, auth=auth, partitions=5)
    assert grouped > 200
    assert outcomes.keys() >= {"", "ValidationException", "SerializationException", "AccessDeniedException"}
    assert ("InvalidSignatureException" in outcomes) == (auth == "enforce")


@pytest.mark.extended
@pytest.mark.parametrize("operation", ["GetItem", "BatchGetItem"])
def test_every_valid_form_travels_in_groups(operation):
    forms = list(product(["texts", ARN + "texts"], CONSISTENCIES[:2], PROJECTIONS, CAPACITIES))

    def body_of(name, consistency, projection, capacity):
        key, members = {"p": {"S": "a"}}, consistency | projection
        if operation == "GetItem":
            return {"TableName": name, "Key": key, **members, **capacity}
        return {"RequestItems": {name: {"Keys": [key], **members}}, **capacity}

    async def story(shop):
        await shop.create("texts", ["p:S"], [{"p": {"S": "a"}, "v": {"S": "x" * 5000}}])
        return await shop.send([shop.request(body_of(*form), operation) for form in forms])

    assert compare(story) == ({"": len(forms)}, len(forms))


def test_a_remembered_form_follows_its_table():
    async def story(shop):
        answers = []
        for keys, item in (
            (["p:S"], {"p": {"S": "a"}}),
            (["p:S"], {"p": {"S": "a"}, "v": {"N": "2"}}),
            (["p:N"], None),
        ):
            await shop.create("texts", keys, [item] if item else [])
            answers += await wave_of(shop, 2, True)
            await shop.call("DeleteTable", {"TableName": "texts"})
            answers += await wave_of(shop, 2, True)
            await asyncio.sleep(2)
        return answers

    assert compare(story) == ({"": 4, "ResourceNotFoundException": 6, "ValidationException": 2}, 4)


def batch_of(shop, count, **members):
    keys = [{"p": {"S": str(number)}} for number in range(count)]
    body = {"RequestItems": {"texts": {"Keys": keys, **members}}, "ReturnConsumedCapacity": "TOTAL"}
    return shop.send([shop.request(body, "BatchGetItem")])


def test_a_throttled_batch_returns_the_same_unprocessed_keys_and_pays_for_each_item_once():
    async def story(shop):
        units = {"ReadCapacityUnits": 10, "WriteCapacityUnits": 400}
        items = [{"p": {"S": str(number)}, "v": {"S": "x" * 28_000}} for number in range(12)]
        await shop.create("texts", ["p:S"], items, BillingMode="PROVISIONED", ProvisionedThroughput=units)
        (answer,) = await batch_of(shop, 12, ConsistentRead=True)
        body = orjson.loads(answer.body)
        read = len(body["Responses"]["texts"])
        assert 0 < read == 12 - len(body["UnprocessedKeys"]["texts"]["Keys"]) < 12
        assert counts(shop)["units"] == body["ConsumedCapacity"][0]["CapacityUnits"] == 7 * read
        return [answer, *await batch_of(shop, 12, ConsistentRead=True)]

    outcomes, grouped = compare(story, throttling="dynamodb", partitions=1)
    assert outcomes == {"": 1, "ProvisionedThroughputExceededException": 1}
    assert grouped > 0


@pytest.mark.parametrize("size", [1_000, 100_000])
def test_a_batch_ends_at_the_same_item_whether_its_groups_have_read_all_or_some(size, monkeypatch):
    monkeypatch.setattr(batch_get_item, "ANSWER_BYTES_MAX", 5 * size)

    async def story(shop):
        await shop.create("texts", ["p:S"], [{"p": {"S": str(number)}, "v": {"S": "x" * size}} for number in range(9)])
        (answer,) = await batch_of(shop, 9, ProjectionExpression="p")
        assert orjson.loads(answer.body)["Responses"]["texts"] == [{"p": {"S": str(number)}} for number in range(4)]
        return [answer]

    assert compare(story, partitions=1) == ({"": 1}, 9 if size == 1_000 else 3)


def wave_of(shop, size, consistent):
    body = {"TableName": "texts", "Key": {"p": {"S": "a"}}, "ConsistentRead": consistent}
    return shop.send([shop.request(body) for _ in range(size)])


@pytest.mark.parametrize("consistent", tiered([True], extended=[False]))
def test_the_same_gets_are_throttled_and_each_is_counted_once(consistent):
    async def story(shop):
        units = {"ReadCapacityUnits": 10, "WriteCapacityUnits": 100}
        item = {"p": {"S": "a"}, "v": {"S": "x" * 28_000}}
        await shop.create("texts", ["p:S"], [item], BillingMode="PROVISIONED", ProvisionedThroughput=units)
        return await wave_of(shop, 30, consistent)

    outcomes, grouped = compare(story, throttling="dynamodb")
    assert 0 < grouped == outcomes[""] == 30 - outcomes["ProvisionedThroughputExceededException"] < 30


@pytest.mark.extended
@pytest.mark.rotating_repeats
@pytest.mark.parametrize("kind", ["throttle", "internal-error", "key-disabled"])
def test_the_same_gets_meet_a_fault_of_the_router(kind):
    async def story(shop):
        await shop.create("texts", ["p:S"], [{"p": {"S": "a"}}])
        await shop.router.faults.add(Fault(kind, table="texts"))
        during = await wave_of(shop, 5, True)
        await shop.router.faults.clear()
        return during + await wave_of(shop, 7, True)

    outcomes, grouped = compare(story)
    assert outcomes[""] == grouped == 7


@pytest.mark.extended
def test_the_same_gets_miss_a_write_while_reads_are_stale():
    async def story(shop):
        await shop.create("texts", ["p:S"], [])
        for member in shop.cluster.nodes:
            faults = NodeFaults(member.node, SyncDelay(member.clock, is_allowed=False))
            await faults.apply(FaultState(1, {1: Fault("stale-reads", lag=60.0)}))
        await shop.call("PutItem", {"TableName": "texts", "Item": {"p": {"S": "a"}}})
        stale, fresh = await asyncio.gather(wave_of(shop, 3, False), wave_of(shop, 3, True))
        assert [b"Item" in each.body for each in stale + fresh] == 3 * [False] + 3 * [True]
        return stale + fresh

    assert compare(story) == ({"": 6}, 6)
