"""Which requests get an audit line, and what no client can do to the audit log."""

import asyncio
import json
import logging

import pytest

from tests.support.fakes.gateway import gateway_of, with_plans
from tests.support.fakes.router import ManualClock, settle
from trizone.api.http.messages import HttpRequest
from trizone.cluster.monitoring.audit import RECORDS_KEPT, REFUSALS_BURST, AuditLog, AuditRecord
from trizone.cluster.monitoring.log_lines import AUDIT_LOGGER, ConsoleFormatter, JsonFormatter
from trizone.router.admin.changes import RESOURCE_MEMBERS, api_change, command_change, fault_change
from trizone.router.admin.command_routes import RELAYED
from trizone.router.admin.routes import AdminRoute
from trizone.router.apis.dynamodb import DYNAMODB
from trizone.router.apis.registry import APIS
from trizone.router.core.api import operations_by_name
from trizone.router.core.plan import Immediate, Work

ON_ITEMS = {"PutItem", "UpdateItem", "DeleteItem", "BatchWriteItem", "TransactWriteItems"}
ON_ITEMS |= {"ExecuteStatement", "BatchExecuteStatement", "ExecuteTransaction"}
READING = ("Get", "BatchGet", "TransactGet", "Query", "Scan", "Search", "Describe", "List", "Validate")


@pytest.fixture
def lines(caplog):
    caplog.set_level(logging.INFO, AUDIT_LOGGER)
    return lambda: [each for each in caplog.records if each.name == AUDIT_LOGGER]


def deleting(plan=lambda *_: Immediate(b"{}"), **context):
    return gateway_of([with_plans(DYNAMODB, {"DeleteTable": plan})], **context)


def delete(gateway, name, credential="KEY", **fields):
    headers = {
        b"x-amz-target": b"DynamoDB_20120810.DeleteTable",
        b"authorization": f"AWS4-HMAC-SHA256 Credential={credential}/20261130/us-east-1/dynamodb/aws4_request".encode(),
    }
    body = json.dumps({"TableName": name}).encode()
    gateway.handle(HttpRequest(b"POST", b"/", headers, body, address="192.0.2.7", **fields), lambda _: None)


def test_every_operation_reads_or_writes_items_or_is_audited_with_its_resource():
    for name, operation in operations_by_name(APIS).items():
        is_change = name not in ON_ITEMS and not name.rpartition(":")[2].startswith(READING)
        assert operation.is_audited == is_change, name
        if is_change:
            members = operation.shape.members
            assert set(members) & {*RESOURCE_MEMBERS, "TableCreationParameters"}, name


def values_of(operation, body):
    return api_change(operation, operations_by_name(APIS)[operation].shape, body).values


def test_an_encrypted_cluster_logs_no_attributes_name():
    body = {"TimeToLiveSpecification": {"Enabled": True, "AttributeName": "discharged"}}
    shape = operations_by_name(APIS)["UpdateTimeToLive"].shape
    change = api_change("UpdateTimeToLive", shape, body, is_encrypted=True)
    assert change.values == "TimeToLiveSpecification[Enabled:true]"


def filled(model, name, leaf):
    """Return a value with every member of a shape, and `leaf` for all but the names that may be logged."""
    shape = model[name]
    if shape["type"] == "structure":
        others = shape["members"].keys() - {"IndexName", "RegionName", "AttributeName"}
        return {each: filled(model, shape["members"][each], leaf) for each in others}
    if shape["type"] == "list":
        return [filled(model, shape["member"], leaf), leaf]
    return {"secret": {"BOOL": True}} if shape["type"] == "map" else leaf


@pytest.mark.parametrize("leaf", ["secret", ["secret"], {"secret": 1}, None])
def test_no_free_text_and_no_malformed_value_is_among_the_values(leaf):
    for name, operation in operations_by_name(APIS).items():
        if operation.is_audited:
            assert values_of(name, filled(operation.shape.model, operation.shape._shape.name, leaf)) == "", name


def test_names_neither_forge_nor_displace_values():
    forged = {"Delete": {"IndexName": "a]],BillingMode:PROVISIONED"}}
    values = values_of(
        "UpdateTable", {"GlobalSecondaryIndexUpdates": [forged] * 99, "DeletionProtectionEnabled": False}
    )
    assert values.startswith("DeletionProtectionEnabled:false,GlobalSecondaryIndexUpdates[Delete[IndexName:a*")
    assert (values.endswith("[...]"), "BillingMode:" in values) == (True, False)


def test_every_command_that_changes_something_is_described_without_a_key():
    body = {"mode": "on", "change": "drain", "unsafe": True, "table": "orders", "at": "secret"}
    request = HttpRequest(b"PUT", b"/", {}, json.dumps(body).encode())
    changes = {kind.__name__: command_change(kind.__name__, request) for kind in RELAYED}
    assert [name for name, change in changes.items() if change is None] == ["ReadJob"]
    assert "secret" not in str(changes)
    for listing in ("Throttling", "ManageNodes", "DetachTable"):
        assert command_change(listing, HttpRequest(b"PUT", b"/", {}, b"{}")) is None


@pytest.mark.parametrize(
    ("method", "path", "expected"),
    [
        (b"PUT", b"", ("AddFault", "orders", "throttle", "")),
        (b"PUT", b"/leases/a/faults", ("AddFault", "orders", "throttle", "")),
        (b"DELETE", b"/3", ("ClearFaults", "/trizone/faults/3", "", "")),
        (b"GET", b"", None),
        (b"PUT", b"/check", None),
        (b"PUT", b"/leases/a", None),
    ],
)
def test_faults_are_described(method, path, expected):
    body = b'{"kind": "throttle", "table": "orders", "key": {"id": "secret"}}'
    assert fault_change(HttpRequest(method, b"/trizone/faults" + path, {}, body)) == expected


def test_a_cut_link_is_described_by_both_ends():
    body = b'{"kind": "cut-link", "process": "router", "peer": "n1"}'
    assert fault_change(HttpRequest(b"PUT", b"/trizone/faults", {}, body)).resource == "router,n1"


async def test_a_new_route_is_audited_unless_it_only_gets(lines):
    async def serve(_request):
        return b"{}"

    gateway = gateway_of(admin_routes=[AdminRoute("/trizone/new", serve, methods=(b"GET", b"PUT"))])
    for method in (b"GET", b"PUT"):
        gateway.handle(HttpRequest(method, b"/trizone/new", {}, b""), lambda _: None)
    await settle()
    assert [(each.operation, each.resource, each.outcome) for each in lines()] == [("PUT", "/trizone/new", "ok")]


@pytest.mark.parametrize("formatter", [ConsoleFormatter, JsonFormatter])
@pytest.mark.parametrize("name", ["a\nb\rc", 'a" user=root', "a\u202e\u2028\x1b[2K\x85", "a b=" * 7_000])
def test_a_clients_text_forges_no_line_or_field(lines, formatter, name):
    delete(deleting(), name, credential='k="\t')
    (line,) = map(formatter("router").format, lines())
    delete(deleting(), "!", credential="!")
    plain = formatter("router").format(lines()[-1])
    assert (line.isascii(), line.isprintable(), len(line) < 1_000) == (True, True, True)
    assert [line.count(each) for each in '=" '] == [plain.count(each) for each in '=" ']


def test_a_secret_that_is_sent_as_the_key_is_not_logged(lines):
    delete(deleting(), "orders", credential="wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY")
    assert "wJalr" not in ConsoleFormatter("router").format(lines()[0])


def test_a_flood_of_refusals_is_bounded_and_counted_and_drops_no_change(lines):
    gateway = deleting(clock=ManualClock())
    for _ in range(REFUSALS_BURST + 50):
        delete(gateway, "orders")
        delete(gateway, "orders", is_refused=True)
    delete(gateway, "last")
    assert sum(each.outcome == "ok" for each in lines()) == REFUSALS_BURST + 51
    assert sum(each.outcome != "ok" for each in lines()) == REFUSALS_BURST
    assert sum(getattr(each, "omitted", 0) for each in lines()) == gateway.audit.log.omitted == 50
    assert len(gateway.audit.log.records()) == 2 * RECORDS_KEPT


def test_a_strangers_flood_hides_no_refusal_of_a_user(lines):
    log, record = AuditLog(), AuditRecord(time=0, operation="DeleteTable", outcome="AccessDeniedException")
    for is_verified in [False] * (REFUSALS_BURST + 1) + [True]:
        log.add_refusal(0, lambda: record, is_verified=is_verified)
    assert (len(lines()), log.omitted) == (REFUSALS_BURST + 1, 1)


def test_a_strangers_lasting_flood_displaces_no_record_of_a_user():
    log = AuditLog()
    of_user, of_stranger = (AuditRecord(time=0, operation="DeleteTable", outcome="no", user=each) for each in ("a", ""))
    log.add_refusal(0, lambda: of_user, is_verified=True)
    for second in range(RECORDS_KEPT):
        log.add_refusal(second, lambda: of_stranger, is_verified=False)
    assert of_user in log.records()


async def test_a_change_that_a_route_makes_despite_overload_is_never_omitted(lines):
    async def serve(_request):
        return b"{}"

    gateway = gateway_of(admin_routes=[AdminRoute("/trizone/new", serve, methods=(b"PUT",))], clock=ManualClock())
    for _ in range(REFUSALS_BURST + 1):
        gateway.handle(HttpRequest(b"PUT", b"/trizone/new", {}, b"", is_refused=True), lambda _: None)
    await settle()
    assert [each.outcome for each in lines()] == ["ok"] * (REFUSALS_BURST + 1)


async def test_a_change_that_the_routers_end_interrupts_has_an_unknown_outcome(lines):
    gateway = deleting(lambda *_: Work(asyncio.Event().wait))
    delete(gateway, "orders")
    await settle()
    await gateway.close()
    assert [(each.resource, each.address, each.outcome) for each in lines()] == [("orders", "192.0.2.7", "unknown")]
