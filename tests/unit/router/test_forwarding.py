"""Routers of two regions over real sockets: which of them serves a request, and what happens if that one cannot."""

import asyncio
import json
import ssl
from contextlib import AsyncExitStack, aclosing, closing
from urllib.parse import urlsplit

import pytest
from botocore.auth import SigV4Auth, SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from tests.support.certificates import Authority
from tests.support.fakes.router import CLUSTER
from tests.support.simulated.machine import SeededRandom
from tests.unit.router.empty_admin import EmptyAutoAdmin
from trizone.api.http.messages import HttpRequest
from trizone.cluster.net.http_client import HttpClient
from trizone.cluster.net.memory_transport import MemoryTransport
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.security.credentials import KnownKey
from trizone.cluster.settings import RouterSettings, SettingsError, check_settings
from trizone.dynamo.access.user import User
from trizone.dynamo.errors import OUTCOME_UNKNOWN
from trizone.router.forwarding import forwarder
from trizone.router.forwarding.envelope import wrap_request
from trizone.router.service import Router

EAST, WEST, SOUTH = "us-east-1", "eu-west-1", "sa-east-1"
ACCOUNTS = {EAST: "1" * 12, WEST: "2" * 12, SOUTH: "3" * 12}
"""By these, GetCallerIdentity tells which region has answered."""
WHO = ("sts", {"content-type": "application/x-www-form-urlencoded"}, "Action=GetCallerIdentity&Version=2011-06-15")
LIST = ("dynamodb", {"x-amz-target": "DynamoDB_20120810.ListTables"}, "{}")
SECURED = {"auth": "enforce", "regions_token": "the regions' own secret"}
CONDITION = {"Bool": {"aws:SecureTransport": "true"}, "IpAddress": {"aws:SourceIp": "127.0.0.1/32"}}
POLICY = {"Statement": {"Effect": "Allow", "Action": "dynamodb:ListTables", "Resource": "*", "Condition": CONDITION}}


@pytest.fixture
async def start():
    """Provide a function that starts a region's router, and returns its URL. `to` has other regions' URLs."""

    async def started(region, to=(), **changes):
        admin = EmptyAutoAdmin()
        admin.open.set()
        settings = RouterSettings(
            cluster_id=CLUSTER,
            region=region,
            account_id=ACCOUNTS[region],
            auto_admins=(admin.address,),
            region_endpoints=tuple(map("=".join, dict(to).items())),
            **{"regions": tuple(ACCOUNTS), "forward_regions": "on", **changes},
        )
        keys = [KnownKey(User("ada", 0.0, policies={"own": json.dumps(POLICY)}), "key", "secret")]
        transport = MemoryTransport(admin.network)
        router = Router(settings, transport, SystemClock(), SeededRandom(1), known_keys=keys, lazy=True)
        await router.start(shared=False)
        stack.push_async_callback(router.stop)
        return f"http{'s' if settings.https_key else ''}://{router.address}"

    async with AsyncExitStack() as stack:
        yield started


async def send(url, region, call=WHO, *, secret="secret", signer=SigV4Auth, trusted=None):
    """Return the status and the text of the response to a request that botocore has signed."""
    service, headers, body = call
    request = AWSRequest("POST", url + "/", headers, body if signer is SigV4Auth else "")
    signer(Credentials("key", secret), service, region).add_auth(request)
    async with aclosing(HttpClient(url, trusted)) as client:
        answer = await client.request("POST", request.url.removeprefix(url), dict(request.headers), body.encode(), 30)
    return answer.status, answer.body.decode()


@pytest.mark.parametrize(
    ("mode", "signed", "served"),
    [
        ("on", EAST, EAST),
        ("on", "elsewhere", SOUTH),
        ("except-us-east-1", WEST, WEST),
        ("refuse", SOUTH, SOUTH),
        ("off", WEST, SOUTH),
    ],
)
async def test_the_setting_and_the_signature_choose_the_region(start, mode, signed, served):
    url = await start(SOUTH, {EAST: await start(EAST), WEST: await start(WEST)}, forward_regions=mode)
    for signer in (SigV4Auth, SigV4QueryAuth):
        assert f"<Arn>arn:aws:iam::{ACCOUNTS[served]}:root</Arn>" in (await send(url, signed, signer=signer))[1]


@pytest.mark.parametrize(("mode", "signed"), [("refuse", WEST), ("refuse", EAST), ("except-us-east-1", EAST)])
async def test_another_regions_request_that_is_not_forwarded_is_refused(start, mode, signed):
    url = await start(SOUTH, forward_regions=mode)
    for call, refusal in ((WHO, (403, "SignatureDoesNotMatch")), (LIST, (400, "InvalidSignatureException"))):
        status, text = await send(url, signed, call)
        assert (status, refusal[1] in text) == (refusal[0], True)
        assert f"Give the client the region {SOUTH}" in text


@pytest.mark.parametrize(
    ("region", "settings", "said"),
    [
        (SOUTH, {}, f"belongs to the region {SOUTH}"),  # it could pass the request on, which would allow loops
        (WEST, {"regions": ()}, "is no Trizone router"),
        (WEST, SECURED, "the same regions_token"),
        (WEST, {"auth": "enforce"}, "need a regions_token"),
    ],
)
async def test_an_unsuitable_router_does_not_serve_a_forwarded_request(start, region, settings, said):
    url = await start(EAST, {WEST: await start(region, {WEST: await start(WEST)}, **settings)})
    status, text = await send(url, WEST)
    assert (status, text[:14]) == (503, "<ErrorResponse")
    assert said in text


@pytest.mark.parametrize("auth", ["off", "warn"])
async def test_an_enforcing_router_gives_no_access_to_a_region_that_does_not_enforce(start, auth):
    url = await start(EAST, {WEST: await start(WEST, **SECURED | {"auth": auth})}, **SECURED)
    status, text = await send(url, WEST, LIST, secret="wrong")
    assert status == 503
    assert "does not enforce authentication" in text


async def test_a_region_without_an_endpoint_is_refused(start):
    status, text = await send(await start(EAST), WEST, LIST)
    assert status == 400
    assert f"{WEST}, whose endpoint is unknown" in json.loads(text)["message"]


async def test_the_outcome_is_unknown_only_if_the_region_got_the_request(start, monkeypatch):
    accepted = asyncio.Queue()
    server = await asyncio.start_server(lambda *streams: accepted.put_nowait(streams), "127.0.0.1", 0)
    url = await start(EAST, {WEST: f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"})

    sending = asyncio.create_task(send(url, WEST))
    (await accepted.get())[1].close()
    assert OUTCOME_UNKNOWN in (await sending)[1]

    with monkeypatch.context() as patched:
        patched.setattr(forwarder, "TIMEOUT_S", 0.05)
        assert f"did not answer in 0.05 s. {OUTCOME_UNKNOWN}" in (await send(url, WEST))[1]

    server.close()
    while not accepted.empty():
        accepted.get_nowait()[1].close()
    _, text = await send(url, WEST)
    assert "cannot be reached" in text
    assert OUTCOME_UNKNOWN not in text


@pytest.mark.extended
async def test_the_region_learns_that_the_client_has_gone(start):
    accepted = asyncio.Queue()
    with closing(await asyncio.start_server(lambda *streams: accepted.put_nowait(streams), "127.0.0.1", 0)) as server:
        url = await start(EAST, {WEST: f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"})
        sending = asyncio.create_task(send(url, WEST))
        reader, writer = await accepted.get()
        sending.cancel()
        with pytest.raises(ConnectionResetError):  # after a mere close, the region would grant a grace time again
            await asyncio.wait_for(reader.read(), forwarder.TIMEOUT_S / 2)
        writer.close()


async def test_the_region_checks_the_clients_signature_and_its_use_of_https(start, tmp_path):
    certificate, key, authority = Authority(tmp_path).files("https", hosts=["127.0.0.1"]).paths()
    https = {"https_certificate": certificate, "https_key": key, **SECURED}
    to = {WEST: await start(WEST, **https)}
    secure, plain = await start(EAST, to, **https), await start(EAST, to, region_authorities=authority, **SECURED)
    trusted = ssl.create_default_context(cafile=authority)
    assert await send(secure, WEST, LIST, trusted=trusted) == (200, '{"TableNames":[]}')
    assert "InvalidSignature" in (await send(secure, WEST, LIST, secret="wrong", trusted=trusted))[1]
    assert "AccessDenied" in (await send(plain, WEST, LIST))[1]
    assert f"arn:aws:iam::{ACCOUNTS[WEST]}:user/ada" in (await send(plain, WEST))[1]  # it needs no permission
    assert "certificate verify failed" in (await send(await start(EAST, to, **SECURED), WEST))[1]


@pytest.mark.parametrize(
    ("address", "added", "said"),
    [
        ("127.0.0.1", {}, b"TableNames"),
        ("127.0.0.9", {}, b"AccessDenied"),
        ("127.0.0.1", {"origin": "http://localhost"}, b"only routers"),
        ("127.0.0.1", {"x-trizone-request": "{}"}, b"regions_token"),
    ],
)
async def test_policies_see_the_address_for_which_a_router_vouches(start, address, added, said):
    url = await start(WEST, **SECURED)
    signed = AWSRequest("POST", url, {"host": urlsplit(url).netloc, **LIST[1]}, "{}")
    SigV4Auth(Credentials("key", "secret"), "dynamodb", WEST).add_auth(signed)
    headers = {name.lower().encode(): value.encode() for name, value in signed.headers.items()}
    request = HttpRequest(b"POST", b"/", headers | {b"user-agent": b"caf\xe9\t\x7f"}, b"{}", None, address, True)
    wrapped = wrap_request(request, WEST, "", SECURED["regions_token"], enforces=True)
    async with aclosing(HttpClient(url)) as client:
        assert said in (await client.request("PUT", "/trizone/forwarded", wrapped | added, b"{}", 30)).body


@pytest.mark.parametrize("entries", [("a=http://localhost:70000",), ("a=file:///one", "a=file:///two")])
def test_wrong_endpoints_are_refused_at_the_start(entries):
    with pytest.raises(SettingsError, match="region_endpoints"):
        check_settings(RouterSettings(cluster_id=CLUSTER, region_endpoints=entries))
