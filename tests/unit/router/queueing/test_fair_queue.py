"""The router's fair queue and its estimates of requests."""

import json
from collections import Counter
from random import Random

import pytest

from tests.support.operations import OPERATIONS
from trizone.cluster.runtime.steps import at_once
from trizone.router.core.request_weight import WEIGHT_MIN, flow_and_weight, flow_and_whole_weight
from trizone.router.queueing.fair_queue import FLOWS_KEPT, HEAVY_POOL, WAITING_BYTES_MAX, FairQueue

MIB = 1 << 20


def take_all(queue, now=0.0):
    taken = []
    while more := [ticket for ticket, _ in queue.take(now)]:
        taken += more
    return taken


@pytest.mark.rotating
def test_a_thousand_heavy_flows_take_turns_within_the_pool_and_a_light_one_passes():
    queue = FairQueue()
    for table in range(1_000):
        for _ in range(3):
            assert queue.add(table, table, 100, MIB, 0.0)
    running = take_all(queue)
    assert len(running) == 1.5 * HEAVY_POOL // MIB
    queue.add("light", "light", 100, WEIGHT_MIN, 0.0)
    assert [ticket.request for ticket in take_all(queue)] == ["light"]
    served = Counter()
    while served.total() < 1_000:
        served[(ticket := running.pop(0)).request] += 1
        queue.finish(ticket, 0, 0.0)
        running += take_all(queue)
    assert set(served.values()) == {1}


@pytest.mark.parametrize("seed", range(5))
def test_every_request_leaves_once_and_the_bounds_hold(seed):
    dice, queue, running, left, added = Random(seed), FairQueue(), [], [], []
    for number in range(3_000):
        now, size = number / 100, dice.choice((100, 100, MIB, 16 * MIB))
        if queue.add(number, dice.randrange(8), size, max(size, WEIGHT_MIN), now):
            added.append(number)
        running += take_all(queue, now)
        left += [request for request, _ in queue.sweep(now, 5.0)]
        if running and dice.random() < 0.7:
            left.append((ticket := running.pop(dice.randrange(len(running)))).request)
            queue.finish(ticket, dice.choice((None, 10, MIB)), now)
        assert queue.waiting_bytes <= WAITING_BYTES_MAX + 16 * MIB
        assert sum(each.size for each in running if each.size >= MIB) <= 1.5 * HEAVY_POOL + 16 * MIB
    while running:
        left.append((ticket := running.pop()).request)
        queue.finish(ticket, 0, 0.0)
        running += take_all(queue)
    assert sorted(left) == added
    assert (queue.waiting, queue.waiting_bytes) == (0, 0)


@pytest.mark.parametrize(("ends", "more"), [("oldest", 0), ("youngest", 7), ("none", 8)])
def test_a_flow_gets_more_room_when_requests_are_stuck_but_not_when_all_are_slow(ends, more):
    queue = FairQueue()
    for number in range(100):
        queue.add(number, "flow", 1, MIB, 0.0)
    running = take_all(queue)
    for now in (0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7):
        if ends != "none":
            queue.finish(running.pop(0 if ends == "oldest" else -1), 0, now)
        queue.sweep(now, 20)
        running += take_all(queue, now)
    assert len(running) == 8 + more


def test_stuck_tables_do_not_stop_the_heavy_requests_of_another():
    queue = FairQueue()
    for number in range(200):
        queue.add("stuck", number % 5, 1, MIB, 0.0)
    for now in range(5):
        take_all(queue, now)
        queue.sweep(now, 20)
    queue.add("other", "other", 1, MIB, 5.0)
    assert [ticket.request for ticket in take_all(queue, 5.0)] == ["other"]


def test_idle_flows_are_forgotten():
    queue = FairQueue()
    for name in range(3 * FLOWS_KEPT):
        queue.add(name, name, 1, 1, 0.0)
        queue.finish(take_all(queue)[0], 0, 0.0)
    assert len(queue._flows) <= FLOWS_KEPT


def estimate(operation, body, **spelling):
    service = "DynamoDBStreams" if operation == "GetRecords" else "DynamoDB"
    weight = OPERATIONS[operation].spec.weight
    return flow_and_weight(f"{service}_20120810.{operation}".encode(), weight, json.dumps(body, **spelling).encode())


BODIES = {
    "GetItem": lambda table: {"Key": {"id": {"S": "1"}}, "TableName": table},
    "PutItem": lambda table: {"Item": {"id": {"S": "x" * 300_000}}, "TableName": table},
    "BatchGetItem": lambda table: {"RequestItems": {table: {"Keys": []}}},
    "TransactWriteItems": lambda table: {"TransactItems": [{"Delete": {"TableName": table}}]},
    "ExecuteStatement": lambda table: {"Statement": f'select *\nfrom\n"{table}"'},
    "ExecuteTransaction": lambda table: {"TransactStatements": [{"Statement": f"UPDATE {table} SET a = 1"}]},
    "GetRecords": lambda table: {"ShardIterator": f"arn:aws:dynamodb:r:0:table/{table}/stream/1|1|abc"},
}


@pytest.mark.parametrize("operation", BODIES)
def test_a_flow_is_one_operation_on_one_table_however_the_json_is_spaced(operation):
    body = BODIES[operation]
    flow = estimate(operation, body("orders"))[0]
    assert flow == estimate(operation, body("orders"), indent=2)[0]
    assert flow != estimate(operation, body("users"))[0]
    assert flow != estimate("Scan", body("orders"))[0]


def test_many_values_and_members_weigh_more_than_their_bytes():
    text = estimate("PutItem", {"Item": {"a": {"S": "x" * 300_000}}})[1]
    values = estimate("PutItem", {"Item": {"a": {"L": [{"N": "1"}] * 25_000}}})[1]
    assert 300_000 < text < 310_000 < values / 5
    keys = {"RequestItems": {"orders": {"Keys": [{"id": {"S": "1"}}] * 100}}}
    assert estimate("BatchGetItem", keys)[1] > 5 * WEIGHT_MIN


@pytest.mark.parametrize("weight", [MIB, 3 * MIB])
def test_a_flow_runs_one_heavy_request_at_a_time_while_replies_pile_up(weight):
    queue = FairQueue()
    for number in range(2):
        queue.add(number, "flow", 100, weight, 0.0)
    for number in range(2):
        (ticket,) = [ticket for ticket, _ in queue.take(0.0, replies_pile_up=True)]
        assert ticket.request == number
        assert not list(queue.take(0.0, replies_pile_up=True))
        queue.finish(ticket, 0, 0.0)


def test_objects_after_a_long_text_count_in_the_weight_of_a_very_large_body():
    text, numbers = {"S": "x" * 300_000}, {"L": [{"N": "1"}] * 70_000}
    body = json.dumps({"Item": {"a": text, "b": numbers}}).encode()
    _, weight = at_once(flow_and_whole_weight(b"PutItem", OPERATIONS["PutItem"].spec.weight, body))
    assert weight > 70_000 * 128
