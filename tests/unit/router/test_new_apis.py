"""Two toy APIs, one with REST routes and one with forms, join a router without a change to its files."""

import asyncio
import json
import re
from urllib.parse import parse_qsl
from xml.etree import ElementTree
from xml.sax.saxutils import escape

import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.fakes.router import CLUSTER
from tests.support.simulated.machine import SeededRandom
from tests.unit.router.empty_admin import EmptyAutoAdmin
from trizone.api.http.messages import HttpResponse
from trizone.api.shapes.validation import compile_service
from trizone.cluster.net.memory_transport import MemoryTransport
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.security.credentials import KnownKey
from trizone.cluster.settings import RouterSettings
from trizone.dynamo.access.user import User
from trizone.router.apis.registry import APIS
from trizone.router.core.access_request import AccessRequest
from trizone.router.core.api import Api, OperationSpec
from trizone.router.core.plan import Immediate, Work
from trizone.router.service import Router

SHAPES = {
    "Input": {"type": "structure", "required": ["Name"], "members": {"Name": "Name", "Colour": "Name"}},
    "Name": {"type": "string", "max": 8},
}


class Routes:
    """As Lambda: the method and path name the operation, and a header names the error."""

    target_prefix = ""

    def resolve(self, request):
        if re.fullmatch(rb"/kites/\w+", request.target):
            return {b"POST": "CreateKite", b"GET": "GetKite", b"DELETE": "DeleteKite"}.get(request.method, "")
        return None

    def decode(self, request, _shape):
        return json.loads(request.body or b"{}") | {"Name": request.target.rpartition(b"/")[2].decode()}

    def encode(self, result, shape, request_id):
        return HttpResponse(201 if shape.operation == "CreateKite" else 200, result, request_id, b"application/json")

    def encode_error(self, error, request_id, _arns):
        line = f"x-amzn-errortype: {error.type}\r\n".encode()
        return HttpResponse(error.status, json.dumps(error.message).encode(), request_id, b"application/json", line)


class Forms:
    """As CloudFormation: a field names the operation, and responses are XML."""

    target_prefix = ""

    def resolve(self, request):
        is_form = request.headers.get(b"content-type", b"").startswith(b"application/x-www-form-urlencoded")
        return self.decode(request, None).get("Action", "") if is_form else None

    def decode(self, request, _shape):
        return dict(parse_qsl(request.body.decode()))

    def encode(self, result, _shape, request_id):
        return HttpResponse(200, f"<Result>{escape(result.decode())}</Result>".encode(), request_id, b"text/xml")

    def encode_error(self, error, request_id, _arns):
        text = f"<Error><Code>{error.type}</Code><Message>{escape(error.message)}</Message></Error>"
        return HttpResponse(error.status, text.encode(), request_id, b"text/xml")


def toy(name, protocol, plans, unbuilt=()):
    def permissions(operation, body, _arns):
        yield AccessRequest(operation, f"arn:aws:{name}:::{body['Name']}")

    shapes = compile_service({"operations": dict.fromkeys((*plans, *unbuilt), "Input"), "shapes": SHAPES})
    return Api(name, protocol, shapes, {each: OperationSpec(plan, permissions) for each, plan in plans.items()})


def echo(body, _context):
    return Immediate(json.dumps(body).encode())


def list_tables(_body, context):
    return Work(lambda: context.invoke("ListTables", {}, context.caller))


KITES = toy("kites", Routes(), {"CreateKite": echo, "GetKite": echo}, unbuilt=["DeleteKite"])
STACKS = toy("stacks", Forms(), {"DescribeStack": list_tables})
ALLOWED = {"toys": ["kites:*", "stacks:*"], "tables": ["stacks:*", "dynamodb:ListTables"]}


@pytest.fixture
async def router():
    admin = EmptyAutoAdmin()
    admin.open.set()
    policies = {
        name: json.dumps({"Statement": {"Effect": "Allow", "Action": actions, "Resource": "*"}})
        for name, actions in ALLOWED.items()
    }
    keys = [KnownKey(User(name, 0.0, policies={"own": policy}), name, "secret") for name, policy in policies.items()]
    settings = RouterSettings(cluster_id=CLUSTER, listen="127.0.0.1:0", auto_admins=(admin.address,), auth="enforce")
    transport, apis = MemoryTransport(admin.network), (*APIS, KITES, STACKS)
    started = Router(settings, transport, SystemClock(), SeededRandom(1), known_keys=keys, apis=apis)
    await started.start(shared=False)
    yield started
    await started.stop()


async def send(router, method, path, body="", *, user="toys", service="kites", **headers):
    """The head and the body of the response to a request that botocore has signed."""
    request = AWSRequest(method, f"http://{router.address}{path}", headers, body)
    SigV4Auth(Credentials(user, "secret"), service, "us-east-1").add_auth(request)
    fields = {**request.headers, "Host": router.address, "Content-Length": len(body), "Connection": "close"}
    lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
    reader, writer = await asyncio.open_connection(*router.address.split(":"))
    writer.write(f"{method} {path} HTTP/1.1\r\n{lines}\r\n{body}".encode())
    head, _, content = (await reader.read()).decode().partition("\r\n\r\n")
    writer.close()
    return head, content


async def test_a_rest_route_is_served_and_counted(router):
    head, body = await send(router, "POST", "/kites/delta", '{"Colour": "red"}')
    assert (head.splitlines()[0], json.loads(body)) == ("HTTP/1.1 201 Created", {"Colour": "red", "Name": "delta"})
    assert json.loads((await send(router, "GET", "/kites/box"))[1]) == {"Name": "box"}
    counted = {each.labels["operation"] for each in next(iter(router.requests.collect())).samples if each.value}
    assert counted == {"kites:CreateKite", "kites:GetKite"}


@pytest.mark.parametrize(
    ("method", "path", "how", "error"),
    [
        ("GET", "/kites/far_too_long", {}, "ValidationException"),
        ("GET", "/kites/box", {"service": "dynamodb"}, "InvalidSignatureException"),
        ("GET", "/kites/box", {"user": "tables"}, "AccessDeniedException"),
        ("DELETE", "/kites/box", {}, "UnknownOperationException"),
        ("PUT", "/kites/box", {}, "UnknownOperationException"),
    ],
)
async def test_the_routers_checks_apply_and_errors_take_the_apis_form(router, method, path, how, error):
    head, _ = await send(router, method, path, **how)
    assert f"x-amzn-errortype: {error}" in head.splitlines()


async def test_a_form_invokes_dynamodb_with_its_callers_permissions(router):
    form = {"service": "stacks", "Content-Type": "application/x-www-form-urlencoded"}
    _, body = await send(router, "POST", "/", "Action=DescribeStack&Name=a", user="tables", **form)
    assert json.loads(ElementTree.fromstring(body).text) == {"TableNames": []}
    _, body = await send(router, "POST", "/", "Action=DescribeStack&Name=a", user="toys", **form)
    assert "not authorized to perform: dynamodb:ListTables" in ElementTree.fromstring(body).findtext("Message")


async def test_dynamodb_and_the_health_check_are_served_as_before(router):
    target = {"X-Amz-Target": "DynamoDB_20120810.ListTables", "service": "dynamodb"}
    assert json.loads((await send(router, "POST", "/", "{}", user="tables", **target))[1]) == {"TableNames": []}
    assert (await send(router, "GET", "/"))[1].startswith("healthy")
