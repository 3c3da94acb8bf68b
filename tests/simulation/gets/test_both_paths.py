"""Two clusters get the same seeded waves of gets. Only one has the feature level for groups, and nobody can tell."""

import asyncio
from collections import Counter
from random import Random

import orjson
import pytest

from tests.simulation.gets.shop import USERS, run
from tests.support.tiers import tiered
from trizone.cluster.faults.messages import FaultState
from trizone.cluster.faults.model import Fault
from trizone.cluster.faults.slow_disk import SyncDelay
from trizone.cluster.features import Feature
from trizone.storagenode.faults import NodeFaults

TABLES = {"texts": ("p:S",), "numbers": ("p:N", "s:B"), "binaries": ("p:B", "s:N")}
STORED = {"S": ["a", "é😀"], "N": ["1", "-0.5"], "B": ["AQ==", "/+8="]}
FURTHER = {"S": ["missing", "x" * 2048], "N": ["1.00", "-5E-1", "7"], "B": ["AR==", "AAAA"]}
WRONG_VALUES = [None, "a", {}, {"S": ""}, {"S": 1}, {"N": "x"}, {"B": "?"}, {"S": "a", "N": "1"}, {"S": "x" * 2049}]
WRONG_VALUES += [{"S": "a", "N": None}, {"S": "a", "X": 1}, {"NULL": True}, {"N": "1E200"}, {"B": ""}]
UNUSUAL = [
    *({"ConsistentRead": each} for each in (None, 0, 1, "true", [])),
    *({"TableName": each} for each in (None, 5, [], "", "unknown", "arn:aws:dynamodb:eu-west-1:1:table/texts")),
    *({"Key": each} for each in (None, {}, [], {"other": {"S": "a"}})),
    {"ProjectionExpression": "p"},
    {"AttributesToGet": ["p"]},
    {"ReturnConsumedCapacity": "TOTAL"},
    {"Unknown": 1},
]
NO_REQUESTS = [b"", b"[]", b"{}", b"{", b'"text"', b'{"TableName":"texts"}', b'{"TableName":"\xff"}']


def drawn_key(random, table, *values):
    kinds = dict(each.split(":") for each in TABLES[table])
    return {name: {kind: random.choice(random.choice(values)[kind])} for name, kind in kinds.items()}


def drawn_request(random, shop):
    table = random.choice(list(TABLES))
    body = {"TableName": table, "Key": drawn_key(random, table, STORED, STORED, FURTHER)}
    body |= random.choice([{}, {"ConsistentRead": True}, {"ConsistentRead": False}])
    options = {"user": random.choice(["admin", "reader", "stranger", *(user.name for user in USERS)])}
    match random.randrange(12):
        case 0 | 1:
            body |= random.choice(UNUSUAL)
        case 2 | 3:
            body["Key"]["p"] = random.choice(WRONG_VALUES)
        case 4:
            body = random.choice(NO_REQUESTS)
        case 5:
            options |= random.choice([{"secret": "wrong"}, {"origin": "https://page.example"}])
    return shop.request(body, **options)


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

    alone = run(observed, feature_level_max=Feature.GET_GROUPS - 1, **settings)
    answers, counted, grouped = run(observed, **settings)
    assert (answers, counted, 0) == alone
    return Counter(orjson.loads(body).get("__type", "").rpartition("#")[2] for _, body, _ in answers), grouped


@pytest.mark.rotating
@pytest.mark.parametrize("auth", ["off", "warn", "enforce"])
def test_responses_permissions_and_metrics_are_the_same(auth):
    async def story(shop):
        random, answers = Random(auth), []
        for table, keys in TABLES.items():
            items = [drawn_key(random, table, STORED) | {"v": {"S": "x" * 1500 * size}} for size in range(8)]
            await shop.create(table, keys, items)
        denial = {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:GetItem", "Resource": "*"}
        arn = "arn:aws:dynamodb:us-east-1:000000000000:table/numbers"
        for size in (2, 5, 40, 400, 100):  # the largest passes through the fair queue
            answers += await shop.send([drawn_request(random, shop) for _ in range(size)])
            if size == 400:
                policy = orjson.dumps({"Version": "2012-10-17", "Statement": [denial]}).decode()
                await shop.call("PutResourcePolicy", {"ResourceArn": arn, "Policy": policy})
        return answers

    outcomes, grouped = compare(story, auth=auth)
    assert grouped > 100
    assert outcomes.keys() >= {"", "ValidationException", "SerializationException", "AccessDeniedException"}
    assert ("InvalidSignatureException" in outcomes) == (auth == "enforce")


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
