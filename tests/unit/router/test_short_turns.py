"""No request holds the event loop for long: large ones proceed in steps, and small ones pass them."""

import asyncio
import gc
import time
from itertools import pairwise
from types import SimpleNamespace

import orjson
import pytest

from tests.support.fakes.gateway import NoNodes, Unchangeable, gateway_of
from tests.support.fakes.router import ManualClock
from tests.support.samples.access import PREFIX, allow, policy
from tests.support.signing import ACCESS_KEY, NOW, SECRET, signed
from tests.support.simulated.virtual_loop import run_virtual
from trizone.api.http.messages import HttpRequest
from trizone.cluster.monitoring import request_feed
from trizone.cluster.runtime.step_runner import PAUSE_ITERATIONS, TURN_MAX_S, TURN_MIN_S, StepRunner
from trizone.cluster.security.credentials import Credentials, KnownKey
from trizone.dynamo.access.user import AccessKey, User
from trizone.router.access.guard import Guard
from trizone.router.admin import request_parts
from trizone.router.gateway import FREED_AT_ONCE_BYTES
from trizone.router.items import statement_members

VALUE = {"L": [{"M": {"price": {"N": "1.50"}, "tags": {"SS": ["new", "gift"]}}}] * 300}
KEYS = [{"pk": {"S": "p"}, "sk": {"S": str(number)}} for number in range(25)]
ITEMS = [key | {"data": VALUE} for key in KEYS]
INSERTS = [{"Statement": "INSERT INTO composite VALUE ?", "Parameters": [{"M": item}]} for item in ITEMS]


def _paths(number, count=150):
    return [f"a{number}x{each}" for each in range(count)]


def _check(number, table="composite"):
    condition = " OR ".join(f"{path} = b" for path in _paths(number))
    return {"ConditionCheck": {"TableName": table, "Key": KEYS[number], "ConditionExpression": condition}}


def _get(number):
    return {
        "Get": {"TableName": "composite", "Key": KEYS[number], "ProjectionExpression": ",".join(_paths(number, 400))}
    }


NUMBERS = [f"{number * 7919 % 20_011}.50" for number in range(20_000)]
NUMBER_LIST = {"L": [{"N": text} for text in NUMBERS]}
LARGE = [
    ("PutItem", {"TableName": "composite", "Item": KEYS[0] | {"v": NUMBER_LIST}}),
    ("PutItem", {"TableName": "composite", "Item": KEYS[0] | {"v": {"NS": NUMBERS}}}),
    ("BatchWriteItem", {"RequestItems": {"composite": [{"PutRequest": {"Item": item}} for item in ITEMS]}}),
    ("TransactWriteItems", {"TransactItems": [{"Put": {"TableName": "composite", "Item": item}} for item in ITEMS]}),
    ("TransactWriteItems", {"TransactItems": [_check(number) for number in range(25)]}),
    ("TransactGetItems", {"TransactItems": [_get(number) for number in range(25)]}),
    ("ExecuteStatement", INSERTS[0] | {"Parameters": [{"M": KEYS[0] | {"v": {"L": [{"N": "1.50"}] * 20_000}}}]}),
    ("BatchExecuteStatement", {"Statements": INSERTS}),
    ("ExecuteTransaction", {"TransactStatements": INSERTS}),
]


class _CpuClock(ManualClock):
    """Other programs do not disturb this time."""

    def boottime(self):
        return time.thread_time()


def _gateway(**parts):
    nodes = NoNodes(empty=True)
    return gateway_of(catalog=Unchangeable(), executor=nodes, **parts)


def _send(gateway, operation, body):
    answer = asyncio.get_running_loop().create_future()
    headers = {b"x-amz-target": f"DynamoDB_20120810.{operation}".encode()}
    gateway.handle(HttpRequest(b"POST", b"/", headers, orjson.dumps(body)), answer.set_result)
    return answer


@pytest.fixture
def _without_collections():
    gc.disable()  # one would visit the objects of all earlier tests
    yield
    gc.enable()


@pytest.mark.usefixtures("_without_collections")
@pytest.mark.parametrize(("operation", "body"), LARGE)
async def test_no_turn_takes_a_large_share_of_a_request(operation, body):
    gateway = _gateway(clock=_CpuClock())
    await _send(gateway, operation, {})  # imports the operation
    times = [time.thread_time()]
    answer = _send(gateway, operation, body)
    while not answer.done():
        await asyncio.sleep(0)
        times.append(time.thread_time())
    assert answer.result().status == 200, answer.result().body
    assert max(after - before for before, after in pairwise(times)) < (times[-1] - times[0]) / 3


async def test_no_garbage_collection_visits_a_large_body():
    gateway = _gateway()
    puts = [{"PutRequest": {"Item": key | {"v": {"L": [{"N": "1"}] * 8000}}}} for key in KEYS]
    await _send(gateway, "BatchWriteItem", {"RequestItems": {"composite": puts[:1]}})  # imports the operation
    gc.collect()
    usual, collections = gc.get_threshold(), gc.get_stats()[0]["collections"]
    assert (await _send(gateway, "BatchWriteItem", {"RequestItems": {"composite": puts}})).status == 200
    assert gc.get_stats()[0]["collections"] - collections <= 1  # one may follow the request, and finds little
    assert (await _send(gateway, "BatchWriteItem", {"RequestItems": {"missing": puts}})).status == 400
    assert gc.get_threshold() == usual


class _HastyClock(ManualClock):
    """Each step seems to take as long as the shortest turn."""

    def boottime(self):
        self.now += TURN_MIN_S
        return self.now


@pytest.mark.parametrize(
    ("statement", "iterations_min"),
    [
        (f"UPDATE composite SET unseen = [{'1,' * 1_500}1] WHERE pk = 'p' AND sk = 's'", 10),
        (f"SELECT * FROM composite WHERE pk = 'p' AND sk <> 's' {f'AND sk IN {["s"] * 80}' * 3}", 100),
    ],
    ids=["parsing", "narrowing"],
)
async def test_the_event_loop_goes_on_during_one_long_statement(statement, iterations_min):
    answer, iterations = _send(_gateway(clock=_HastyClock()), "ExecuteStatement", {"Statement": statement}), 0
    while not answer.done():
        await asyncio.sleep(0)
        iterations += 1
    assert answer.result().status == 200, answer.result().body
    assert iterations >= iterations_min


@pytest.mark.parametrize(
    ("table", "appended", "error"),
    [("composite", b"", ""), ("indexed", b"", "AccessDenied"), ("composite", b" ", "InvalidSignature")],
)
async def test_a_large_request_needs_its_signature_and_permission(table, appended, error):
    allowed = policy(allow("dynamodb:BatchWriteItem", f"{PREFIX}composite"))
    user = User("ada", 0.0, False, (AccessKey(ACCESS_KEY, b"-", 0.0),), {"p": allowed})
    credentials = Credentials(dict, None, [KnownKey(user, ACCESS_KEY, SECRET)], lambda: NOW)
    gateway = _gateway(guard=Guard("enforce", credentials, "us-east-1", lambda: NOW, lambda: NoNodes.topology))
    puts = [{"PutRequest": {"Item": key | {"data": {"S": "x" * 100_000}}}} for key in KEYS]
    target = {"X-Amz-Target": "DynamoDB_20120810.BatchWriteItem"}
    sent = signed(orjson.dumps({"RequestItems": {table: puts}}), headers=target)
    answer = asyncio.get_running_loop().create_future()
    gateway.handle(HttpRequest(sent.method, sent.target, sent.headers, sent.body + appended), answer.set_result)
    assert orjson.loads((await answer).body).get("__type", "").rpartition("#")[2].removesuffix("Exception") == error


async def test_a_client_that_leaves_while_its_body_is_freed_leaves_nothing_behind():
    gateway, answers = gateway_of(), []
    body = orjson.dumps({"x": "x" * FREED_AT_ONCE_BYTES})
    request = HttpRequest(b"POST", b"/", {b"x-amz-target": b"DynamoDB_20120810.PutItem"}, body)
    gateway.handle(request, answers.append)
    while not answers:
        gateway.abandon(request)
        request.has_left = True
        await asyncio.sleep(0)
    assert not gateway.executor.clients


def _ticking(clock, log, name, steps):
    for _ in range(steps):
        clock.now += 0.6 * TURN_MIN_S
        log.append(name)
        yield
    return name


async def _watched(futures, clock, log, other_work_s=0.0):
    """Return the log, with a dot for each iteration of the event loop."""
    while not all(each.done() for each in futures):
        log.append(".")
        clock.now += other_work_s
        await asyncio.sleep(0)
    return "".join(log).strip(".")


async def test_computations_share_one_turn_in_rotation():
    clock, log = ManualClock(), []
    runner = StepRunner(clock)
    futures = [runner.run(_ticking(clock, log, name, 2)) for name in "abc"]
    assert await _watched(futures, clock, log) == ("." * PAUSE_ITERATIONS).join(["ab", "ca", "bc"])
    assert [each.result() for each in futures] == ["a", "b", "c"]


async def test_a_busy_loop_gives_longer_turns():
    clock, log = ManualClock(), []
    future = StepRunner(clock).run(_ticking(clock, log, "a", 10))
    assert await _watched([future], clock, log, other_work_s=TURN_MAX_S / 4) == "aa....aaaaaaaa"


def test_a_step_that_overruns_is_followed_by_a_longer_pause():
    def steps(clock, loop):
        clock.now += TURN_MAX_S + 0.1
        ended_at = loop.time()
        yield
        return loop.time() - ended_at

    async def pause():
        clock = ManualClock()
        return await StepRunner(clock).run(steps(clock, asyncio.get_running_loop()))

    assert run_virtual(pause()) == pytest.approx(0.05, abs=0.001)


async def test_a_failed_or_cancelled_computation_does_not_stop_the_others():
    clock, log = ManualClock(), []
    runner = StepRunner(clock)
    failing, cancelled = runner.run(1 / 0 for _ in "x"), runner.run(_ticking(clock, log, "a", 2))
    cancelled.cancel()
    assert await runner.run(_ticking(clock, log, "b", 2)) == "b"
    assert (log, type(failing.exception())) == (["b", "b"], ZeroDivisionError)


async def _work_to_describe(monkeypatch, module, function, operation, body):
    """Return how often the feed calls the function for a refused request."""
    gateway, original, calls = _gateway(), getattr(module, function), SimpleNamespace(count=0)

    def counted(*arguments):
        calls.count += 1
        return original(*arguments)

    monkeypatch.setattr(module, function, counted)
    gateway.feed.poll(request_feed.PATH.encode())
    assert gateway.feed.watched
    assert (await _send(gateway, operation, body)).status == 400
    return calls.count


async def test_the_feed_parses_no_statements_that_were_refused_for_their_length(monkeypatch):
    statements = [{"Statement": f"SELECT {','.join(_paths(number, 800))} FROM composite"} for number in range(25)]
    body = {"Statements": statements}
    assert not await _work_to_describe(monkeypatch, statement_members, "parse", "BatchExecuteStatement", body)


async def test_the_feed_compiles_few_of_a_transactions_long_expressions(monkeypatch):
    body = {"TransactItems": [_check(number, f"missing{number}") for number in range(25)]}
    assert 0 < await _work_to_describe(monkeypatch, request_parts, "compile_request", "TransactWriteItems", body) < 10
