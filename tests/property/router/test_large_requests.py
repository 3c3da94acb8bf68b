"""A request that is decoded and planned in steps has the same answer and calls as one that is handled in one turn."""

import asyncio
import random
from collections import Counter

import orjson
import pytest

from tests.support.fakes.gateway import NoNodes, Unchangeable, gateway_of
from tests.support.fakes.router import settle
from trizone.api.http.messages import HttpRequest
from trizone.cluster.faults.agent import FaultAgent
from trizone.cluster.faults.messages import FaultState, FaultStatus
from trizone.cluster.faults.model import Fault
from trizone.cluster.runtime import json_steps
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.errors import unavailable
from trizone.router import gateway as gateway_module

FAULTS = [
    None,
    None,
    Fault("internal-error"),
    Fault("throttle", table="composite"),
    Fault("unprocessed", table="composite", key={"pk": "p0"}),
    Fault("slow-table"),
]
VALUES = [
    {"S": "é"},
    {"N": "1.50"},
    {"SS": ["b", "a"]},
    {"NS": ["1", "2"]},
    {"L": [{"N": "1"}, {"M": {"z": {"B": "YQ=="}, "a": {"NULL": True}}}] * 4},
    {"S": "a", "unknown": 1},
]
WRONG = [None, 1, "", "x", "missing", "((", [], {}, {"S": 1}, {"N": "x"}, {"SS": ["a", "a"]}, {"S": "x" * 410_000}]


def _key(dice):
    return {"pk": {"S": f"p{dice.randrange(4)}"}, "sk": {"S": str(dice.randrange(12))}}


def _item(dice):
    return {name: dice.choice(VALUES) for name in dice.sample("cdefl", 2)} | _key(dice)


def _table(dice):
    return dice.choice(["composite", "composite", "indexed"])


def _some(dice, make):
    return [make(dice) for _ in range(dice.choice([1, 2, 3, 3, 4, 4, 5, 26]))]


def _write(dice):
    return dice.choice([{"PutRequest": {"Item": _item(dice)}}, {"DeleteRequest": {"Key": _key(dice)}}])


def _action(dice):
    table, values = {"TableName": _table(dice)}, {"ExpressionAttributeValues": {":v": dice.choice(VALUES)}}
    put = {"Put": table | {"Item": _item(dice)}}
    update = {"Update": table | {"Key": _key(dice), "UpdateExpression": "SET c = :v"} | values}
    check = {"ConditionCheck": table | {"Key": _key(dice), "ConditionExpression": "c = :v"} | values}
    return dice.choice([put, put, update, check])


def _statement(dice):
    insert = f"INSERT INTO {_table(dice)} VALUE {{'c': ?, 'pk': ?, 'sk': ?}}"
    update = f"UPDATE {_table(dice)} SET c = ? WHERE pk = ? AND sk = ?"
    return {"Statement": dice.choice([insert, update]), "Parameters": [dice.choice(VALUES), *_key(dice).values()]}


def _get(dice):
    return {"Get": {"TableName": _table(dice), "Key": _key(dice), "ProjectionExpression": "c"}}


BODIES = {
    "BatchWriteItem": lambda dice: {"RequestItems": {_table(dice): _some(dice, _write) for _ in range(2)}},
    "BatchGetItem": lambda dice: {"RequestItems": {_table(dice): {"Keys": _some(dice, _key)} for _ in range(2)}},
    "TransactWriteItems": lambda dice: {"TransactItems": _some(dice, _action)},
    "TransactGetItems": lambda dice: {"TransactItems": _some(dice, _get)},
    "BatchExecuteStatement": lambda dice: {"Statements": _some(dice, _statement)},
    "ExecuteTransaction": lambda dice: {"TransactStatements": _some(dice, _statement)},
    "PutItem": lambda dice: {"TableName": _table(dice), "Item": _item(dice)},
    "UpdateItem": lambda dice: {
        "TableName": _table(dice),
        "Key": _key(dice),
        "UpdateExpression": "SET c = :v, d = :w",
        "ExpressionAttributeValues": {":v": dice.choice(VALUES), ":w": dice.choice(VALUES)},
    },
}


def _places(value):
    for key in value if isinstance(value, dict) else range(len(value)):
        yield value, key
        if isinstance(value[key], dict | list):
            yield from _places(value[key])


def _text(dice, operation):
    """Return a body with up to three mistakes, so that errors compete."""
    body = orjson.loads(orjson.dumps(BODIES[operation](dice) | {"ReturnConsumedCapacity": "TOTAL"}))
    places = list(_places(body))
    for container, key in dice.sample(places, dice.choice([0, 0, 1, 2, 3])):
        container[key] = dice.choice(WRONG)
    return orjson.dumps(body)


class _Nodes(NoNodes):
    """Keeps the calls, and fails every third one if `is_flaky`."""

    def __init__(self, is_flaky):
        super().__init__(empty=True)
        self.calls, self._is_flaky = [], is_flaky

    def _result(self, call):
        self.calls.append((call.table.id, call.key, call.operation, call.operation_id))
        return unavailable("no leader") if self._is_flaky and not len(self.calls) % 3 else super()._result(call)


async def _outcome(operation, text, fault, is_flaky):
    nodes = _Nodes(is_flaky)
    settings = RouterSettings(cluster_id="any")
    gateway = gateway_of(catalog=Unchangeable(), executor=nodes, settings=settings)
    if fault is not None:
        await gateway._faults.apply(FaultState(faults={1: fault}))
    answer = asyncio.get_running_loop().create_future()
    headers = {b"x-amz-target": f"DynamoDB_20120810.{operation}".encode()}
    gateway.handle(HttpRequest(b"POST", b"/", headers, text), answer.set_result)
    response = await asyncio.wait_for(answer, 30)
    await settle()
    return response, nodes.calls


@pytest.mark.parametrize("operation", BODIES)
async def test_steps_change_neither_the_answer_nor_the_calls(operation, monkeypatch):
    async def count_hit(*_):
        return [FaultStatus(1, fault)]

    monkeypatch.setattr(FaultAgent, "command", count_hit)
    monkeypatch.setattr(json_steps, "PIECE_BYTES", 60)
    monkeypatch.setattr(json_steps, "SPARSE_BYTES", 60)
    monkeypatch.setattr(gateway_module, "LARGE_BYTES", 0)
    monkeypatch.setattr(gateway_module, "FREED_AT_ONCE_BYTES", 0)
    kinds = Counter()
    for seed in range(120):
        dice = random.Random(seed)
        fault = dice.choice(FAULTS)
        case = (operation, _text(dice, operation), fault, dice.random() < 0.3 and "Batch" in operation)
        monkeypatch.setattr(gateway_module, "SMALL_BYTES", 1 << 30)
        in_one_turn = await _outcome(*case)
        monkeypatch.setattr(gateway_module, "SMALL_BYTES", 0)
        assert await _outcome(*case) == in_one_turn, f"seed {seed}"
        kinds[orjson.loads(in_one_turn[0].body).get("__type", "").rpartition("#")[2]] += 1
    assert kinds.keys() >= {"", "ValidationException", "SerializationException", "InternalServerError"}, kinds
