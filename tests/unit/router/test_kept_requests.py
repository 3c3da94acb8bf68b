"""What a router keeps and logs of slow and failed requests, with a real executor over scripted nodes."""

import logging

import orjson
import pytest

from tests.support.builders.router import OfflineCatalog, router_settings
from tests.support.fakes.gateway import gateway_of
from tests.support.fakes.router import (
    CLUSTER,
    ONES,
    ZERO,
    ManualClock,
    Nodes,
    Refusal,
    partition,
    refused,
    settle,
    silent,
    table,
    topology,
    written,
)
from trizone.api.http.messages import HttpRequest
from trizone.cluster.monitoring.kept_requests import WEIGHTS_MAX, KeptQuery, KeptRequests, RouterIdentity
from trizone.cluster.monitoring.log_lines import ConsoleFormatter
from trizone.cluster.monitoring.request_feed import RECORD_LENGTH, RequestPart, RequestRecord
from trizone.cluster.monitoring.slow_log import LINES_PER_SECOND
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import storage_pb2
from trizone.router.admin.request_records import shortened

KEY = {"pk": {"S": "secret"}, "sk": {"S": "1"}}
PUT = {"TableName": "orders", "Item": KEY}


class Site:
    """A gateway whose table `orders` has one partition, 5, which the node n1 is to lead."""

    def __init__(self, **answers):
        self.nodes, self.clock = Nodes(**answers), ManualClock()
        view = topology(self.nodes.addresses, (table("orders"),), (partition(5, ZERO, ONES, preferred=1),))
        catalog = OfflineCatalog(view)
        self.executor = Executor(self.nodes.transport, catalog, self.clock, CLUSTER, request_time=2)
        self.gateway = gateway_of(catalog=catalog, executor=self.executor, clock=self.clock, settings=router_settings())
        self.answers = []

    def start(self, operation, body, **fields):
        headers = {b"x-amz-target": f"DynamoDB_20120810.{operation}".encode()}
        self.gateway.handle(HttpRequest(b"POST", b"/", headers, orjson.dumps(body), **fields), self.answers.append)

    async def send(self, operation, body, **fields):
        """Let time pass until the request is answered, and return its kept record, if it has one."""
        count = len(self.answers)
        self.start(operation, body, **fields)
        await settle()
        while len(self.answers) == count:
            self.clock.now += 0.02
            self.executor.sweep()
            await settle()
        return next(iter(self.kept(request_id=self.answers[-1].request_id)), None)

    def kept(self, **query):
        return self.gateway.history.kept.select(KeptQuery(**query))


@pytest.fixture
async def site_of():
    sites = []
    yield lambda **answers: sites.append(Site(**answers)) or sites[-1]
    for site in sites:
        await site.executor.close()


def steps(record):
    return [(each.table, each.partition, each.node, each.outcome) for each in record.nodes]


async def test_a_quick_success_leaves_nothing_even_after_a_redirect(site_of):
    site = site_of(n1=refused(Refusal.NOT_LEADER, leader_node=2))
    assert await site.send("PutItem", PUT) is None
    assert (site.answers[0].status, site.nodes.counts(), dict(site.executor.trails)) == (200, (1, 1, 0), {})


async def test_a_failover_is_kept_with_each_node_and_its_outcome(site_of, caplog):
    site = site_of(n1=silent, n2=refused(Refusal.NOT_LEADER, leader_node=3))
    record = await site.send("PutItem", PUT)
    assert (record.status, record.is_slow) == (200, True)
    outcomes = [("n1", "silent"), ("n2", "not leader"), ("n3", "answered")]
    assert steps(record) == [("orders", 5, *each) for each in outcomes]
    assert record.nodes[0].milliseconds == record.timing.nodes_ms == pytest.approx(500, abs=21)
    assert not caplog.records


async def test_a_slow_node_is_named_with_its_share_of_the_time(site_of, caplog):
    site = site_of(n1=silent)
    site.start("PutItem", PUT, waited=0.25)
    await settle()
    site.clock.now += 1.5
    await site.nodes[1].reply_late(site.nodes[1].requests[0], storage_pb2.Reply(write={}, node_ms=1_000))
    await settle()
    (record,) = site.kept(slow=True)
    assert (record.milliseconds, steps(record)) == (1_750, [("orders", 5, "n1", "answered")])
    assert str(record.timing) == (
        "250.0 ms in the router's queue, 1,500.0 ms waiting for nodes (1,000 ms inside the node)"
    )
    (line,) = caplog.records
    assert (line.msg, line.request_id, line.table) == ("a request was slow", record.request_id, "orders")
    assert (line.seconds, line.waited_seconds, line.node_seconds, line.elsewhere_seconds) == (1.5, 0.25, 1.0, 0.5)


@pytest.mark.parametrize(
    ("operation", "body"),
    [
        ("PutItem", PUT),
        ("BatchGetItem", {"RequestItems": {"orders": {"Keys": [KEY], "ConsistentRead": True}}}),
        ("TransactGetItems", {"TransactItems": [{"Get": {"TableName": "orders", "Key": KEY}}]}),
        ("ExecuteStatement", {"Statement": "DELETE FROM orders WHERE pk = 'secret' AND sk = '1'"}),
    ],
)
async def test_a_partition_without_a_leader_is_named_in_the_record_and_the_log(site_of, caplog, operation, body):
    site = site_of(**dict.fromkeys(("n1", "n2", "n3"), refused(Refusal.NOT_LEADER)))
    record = await site.send(operation, body)
    assert (record.status >= 500, record.table) == (True, "orders")
    assert steps(record) == [("orders", 5, node, "not leader") for node in ("n1", "n2", "n3")]
    assert tuple(each.count for each in record.nodes) == site.nodes.counts()
    assert record.timing.backoff_ms + record.timing.nodes_ms == pytest.approx(record.milliseconds)
    line = ConsoleFormatter("router").format(caplog.records[-1])
    assert "table=orders" in line
    assert "partition=5 nodes=n1:not-leader,n2:not-leader,n3:not-leader" in line
    assert "secret" not in line + str(record)


async def test_a_flood_of_client_errors_and_shed_requests_displaces_no_other_kind(site_of, caplog):
    site = site_of(n1=refused(Refusal.DISK_FULL))
    failed = await site.send("PutItem", PUT)
    site.nodes[1].answer = written
    slow = await site.send("PutItem", PUT, waited=0.5)
    for _ in range(WEIGHTS_MAX["client error"] + 1):
        site.start("PutItem", {})
        site.start("PutItem", PUT, is_refused=True)
    assert [each for each in site.kept() if each.table] == [failed, slow]
    assert len(site.kept()) == 2 + WEIGHTS_MAX["client error"] + WEIGHTS_MAX["shed"]
    assert len(caplog.records) == LINES_PER_SECOND
    assert site.gateway.history.logs["failed"].limit.omitted == 2 + WEIGHTS_MAX["client error"] - LINES_PER_SECOND


@pytest.mark.parametrize("count", [1, 100])
async def test_a_refused_group_is_parsed_for_its_record_only_if_it_is_small(site_of, count):
    site, names = site_of(), [f"attribute{each}" for each in range(100)]
    twice = {"Keys": [KEY, KEY], "ProjectionExpression": ",".join(names)}
    batch = await site.send("BatchGetItem", {"RequestItems": {f"table{each}": twice for each in range(count)}})
    select = {"Statement": f"SELECT {','.join(names)} FROM absent WHERE pk = 'a'"}
    transaction = await site.send("ExecuteTransaction", {"TransactStatements": [select] * count})
    assert (batch.status, transaction.status, batch.table.startswith("table0")) == (400, 400, True)
    assert [bool(each) for each in (batch.parts, transaction.parts, transaction.table)] == [count == 1] * 3


async def test_a_tables_name_forges_no_line_or_field(site_of, caplog):
    await site_of().send("PutItem", {"TableName": 'a status=200\n"\u202e' + "x" * 5_000}, waited=1.0)
    line = ConsoleFormatter("router").format(caplog.records[0])
    assert (line.isascii(), line.isprintable(), line.count("status="), len(line) < 800) == (True, True, 1, True)


def test_no_message_or_exception_begins_a_line_of_the_log():
    forged = "x\n2027-01-01T00:00:00.000Z info"
    error = ValueError(forged)
    record = logging.LogRecord("any", logging.ERROR, "", 0, forged, (), (ValueError, error, None))
    assert [line[0].isdigit() for line in ConsoleFormatter("router").format(record).splitlines()] == [
        True,
        False,
        False,
    ]


def test_large_records_take_the_room_of_several():
    kept, part = KeptRequests(), RequestPart("orders", expression="x" * 9 * RECORD_LENGTH)
    for number in range(WEIGHTS_MAX["slow"]):
        kept.add("slow", RequestRecord(number, "Scan", "orders", 200, "", "", 1.0, "", parts=(part,)))
    assert len(kept.select(KeptQuery())) == WEIGHTS_MAX["slow"] // 10
    assert [each.time for each in kept.select(KeptQuery(limit=1))] == [WEIGHTS_MAX["slow"] - 1]


def test_a_query_survives_its_url():
    query = KeptQuery("a&b=c d", "täble", slow=True, limit=3, seen="/[::1]:80/7,/127.0.0.1:81/8")
    assert KeptQuery.from_target(query.target("/path").encode()) == query


def test_workers_with_one_name_and_one_shared_address_are_told_apart():
    one, other = (RouterIdentity("router", f"127.0.0.1:{each}", "10.0.0.1:8000", each) for each in (1, 2))
    assert (str(one) != str(other), one.tag != other.tag) == (True, True)


def test_a_kept_text_can_be_encoded():
    assert shortened("ä\ud800").encode() == "ä?".encode()


async def test_a_watcher_does_not_get_a_request_that_began_before_it(site_of):
    site = site_of()
    site.start("DeleteItem", {"TableName": "orders", "Key": KEY})
    cursor = site.gateway.feed.poll(b"").cursor
    assert not site.answers
    await settle()
    await site.send("PutItem", PUT)
    await site.send("GetItem", {})
    assert [each.status for each in site.answers] == [200, 200, 400]
    records = site.gateway.feed.poll(cursor.encode()).requests
    assert [(each.operation, len(each.parts)) for each in records] == [("PutItem", 1), ("GetItem", 0)]
