"""The ways to start and control a cache, and where it refuses to serve."""

import asyncio
import json
import os
import signal
import socket
import ssl
import subprocess
import sys
import time
from contextlib import aclosing, closing, suppress
from urllib.request import urlopen

import pytest

from tests.integration.cache.client import STRONG, CallError, Client, table_request
from tests.support.certificates import Authority
from tests.support.launching import Up, finished, pids_of, running, trizone_command
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.__main__ import main, parser
from trizone.cache import service
from trizone.cache.backend import RouterBackend
from trizone.cache.control import dax_signature
from trizone.cluster.cache_routes import AccessDecision
from trizone.cluster.cache_settings import CacheSettings
from trizone.cluster.net.http_client import HttpAnswer, HttpClient, HttpError
from trizone.cluster.runtime.clock import SystemClock
from trizone.cluster.settings import SettingsError
from trizone.dynamo.errors import ApiError
from trizone.errors import CommandError
from trizone.operator_tools.launcher.options import UpOptions, check_options

ITEM = {"price": 7}


async def test_a_cluster_controls_its_cache_and_clients_outlive_a_reset(trizone_cluster, trizone_dax, trizone_client):
    with closing(await Client("things").connect(trizone_dax.endpoint)) as dax:
        for forget in (trizone_dax.flush, lambda: trizone_dax.advance(300)):
            trizone_client.create_table(**table_request("things"))
            assert await dax.get("b") is None
            await dax.put("a", ITEM)
            trizone_client.delete_item(TableName="things", Key={"id": {"S": "a"}})
            assert await dax.get("a") == ITEM
            forget()
            assert await dax.get("a") is None
            await dax.put("b", ITEM)
            trizone_cluster.reset()
        with pytest.raises(CallError, match="ResourceNotFound"):
            await dax.get("b")
    assert trizone_dax.statistics()["item_hits"] == 2
    with pytest.raises(ValueError, match="advances"):
        trizone_dax.advance(-1)


def test_a_cluster_has_a_cache_only_on_request():
    with pytest.raises(RuntimeError, match="dax=True"):
        Cluster().dax.flush()
    with pytest.raises(ValueError, match="dax=True"):
        Cluster(settings={"dax_record_ttl": 1})


@pytest.mark.slow
def test_an_unused_cache_is_not_imported():
    script = "import sys, trizone.__main__ as m, trizone\nm.parser()\nwith trizone.Cluster(): print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", script], text=True).split()
    assert not [name for name in loaded if name.startswith("trizone.cache") or name.endswith((".dax", "dax_service"))]


@pytest.mark.parametrize(
    ("in_image", "has_tls", "auth", "refusal"),
    [
        (False, False, "enforce", "dax_certificate"),
        (False, False, "off", "dax_certificate"),
        (False, True, "off", "enforce"),
        (False, True, "warn", "enforce"),
        (False, True, "enforce", ""),
        (True, False, "off", ""),
        (True, False, "enforce", "dax_certificate"),
        (True, True, "warn", "enforce"),
    ],
)
async def test_beyond_loopback_it_needs_tls_and_authentication(monkeypatch, tmp_path, in_image, has_tls, auth, refusal):
    monkeypatch.setattr(service, "_is_loopback", lambda _: False)
    monkeypatch.setattr(RouterBackend, "_ask", lambda *_: asyncio.sleep(0, AccessDecision(auth)))
    Authority(tmp_path).files("https", hosts=["127.0.0.1"])
    tls = {"dax_certificate": f"{tmp_path}/https.pem", "dax_key": f"{tmp_path}/https-key.pem"} if has_tls else {}
    cache = service.CacheService(CacheSettings(listen="127.0.0.1:0", **tls), SystemClock(), in_image=in_image)

    async def start():
        await cache.start()
        await cache.check_router()

    if refusal:
        with pytest.raises(SettingsError, match=refusal):
            await start()
        with pytest.raises(ApiError, match="beyond loopback"):  # routers may change their mode later
            await cache.cache.backend.authorize(None, "dax:GetItem", "127.0.0.1", has_tls)
    else:
        await start()
    await cache.stop()


def test_up_refuses_a_cache_without_tls_beyond_loopback(tmp_path):
    with pytest.raises(CommandError, match="--dax needs --tls"):
        check_options(UpOptions(data=tmp_path, host="0.0.0.0", auth="enforce", dax_port=0), [tmp_path])


def test_the_image_starts_a_cache_on_request(monkeypatch):
    monkeypatch.setenv("TRIZONE_DAX", "on")
    monkeypatch.setenv("TRIZONE_DAX_ADVERTISE", "127.0.0.1:9")
    monkeypatch.setattr("trizone.cluster.runtime.image.is_image", lambda: True)
    monkeypatch.setattr("trizone.operator_tools.launcher.launcher.up", lambda options, *_: options)
    arguments = parser().parse_args(["container"])
    options = arguments.run(arguments)
    assert (options.dax_port, options.settings["dax_advertise"]) == (8111, "127.0.0.1:9")


def test_a_command_never_guesses_its_cache(monkeypatch, tmp_path, capsys):
    monkeypatch.setattr("trizone.cache.control.send_command", lambda *to: pytest.fail(f"sent to {to}"))
    monkeypatch.setattr("trizone.toolkit.local.discovery.find_directory", lambda *_: None)
    monkeypatch.chdir(tmp_path)
    for words, text in {
        "flush --port 9": "No trizone up",
        "advance 1 --endpoint http://127.0.0.1:9": "No trizone up",
        "flush --data .": "no cluster",
        "flush": "no cluster",
        "--listen 127.0.0.1:9 flush": "--listen is for starting",
    }.items():
        assert main(["cache", *words.split()])
        assert text in capsys.readouterr().err


@pytest.mark.parametrize(
    ("flag", "value", "expected"),
    [
        ("--record-ttl", "5m", "a number of seconds."),
        ("--query-ttl", "-1", "a number of seconds >= 0"),
        ("--listen", "18681", "host:port"),
        ("--router", "127.0.0.1:9", "http(s)://host:port"),
        ("--advertise", "dax://127.0.0.1:9", "host:port"),
    ],
)
def test_a_wrong_value_is_blamed_on_its_flag(capsys, flag, value, expected):
    with pytest.raises(SystemExit):
        parser().parse_args(["cache", flag, value])
    assert f"{flag}: '{value}' is wrong: expected {expected}" in capsys.readouterr().err


@pytest.mark.extended
def test_a_busy_port_names_the_flag():
    with socket.create_server(("127.0.0.1", 0)) as busy:
        address = f"127.0.0.1:{busy.getsockname()[1]}"
        result = finished("cache", "--listen", address, "--router", f"http://{address}")
    assert "in use; choose another with --listen." in result.stderr


@pytest.mark.parametrize("wrong", [None, (404, b"?"), (200, b"?")], ids=["down", "another status", "another body"])
async def test_each_outage_of_the_router_is_logged_once(monkeypatch, caplog, wrong):
    answers = [wrong, wrong, (200, b"null"), wrong, wrong]

    async def request(*_):
        if answer := answers.pop():
            return HttpAnswer(answer[0], {}, answer[1])
        raise HttpError("http://127.0.0.1:9 is down")

    monkeypatch.setattr(HttpClient, "request", request)
    router = RouterBackend(CacheSettings(router_endpoint="http://127.0.0.1:9"), SystemClock())
    while answers:
        with suppress(ApiError):
            await router.load_list(1)
    assert caplog.text.count("no router answers: http://127.0.0.1:9") == 2


async def test_the_kernel_probes_idle_connections(world):
    await world.dax.get("a")
    [transport] = world.service.transports
    assert transport.get_extra_info("socket").getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)


def succeeded(*arguments):
    result = finished(*arguments)
    assert result.returncode == 0, result.stderr
    return result.stdout


@pytest.mark.slow
async def test_the_process_serves_a_running_cluster(trizone_cluster, trizone_client):
    trizone_client.create_table(**table_request("things"))
    options = ("--listen", "127.0.0.1:0", "--advertise", "127.0.0.1:9", "--record-ttl", "1000", "--size", "1MiB")
    process = Up("--router", trizone_cluster.endpoint, *options, command=trizone_command("cache"))
    try:
        url = process.line_with("serves at").partition("serves at ")[2].split()[0].partition('"')[0]
        with closing(await Client("things").connect(url)) as dax:
            [node] = await dax.call("Endpoints")
            assert (node[2], node[3]) == (bytes([127, 0, 0, 1]), 9)
            await dax.put("a", ITEM)
            trizone_client.delete_item(TableName="things", Key={"id": {"S": "a"}})
            for expected in (ITEM, None):
                succeeded("cache", "advance", "500", "--dax", url)
                assert await dax.get("a") == expected
        assert succeeded("cache", "statistics", "--dax", url).split()[:3] == ["item", "hits", "1"]
    finally:
        assert process.stop() == 0
    assert "No Trizone cache answers" in finished("cache", "flush", "--dax", url).stderr


@pytest.mark.slow
async def test_up_runs_a_cache_with_tls_permissions_and_metrics(tmp_path, monkeypatch):
    def allow(*actions):
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}]}
        (tmp_path / "policy.json").write_text(json.dumps(policy))
        succeeded("user", "policy", "put", "app", "own", f"{tmp_path}/policy.json", *target)

    def become(*user):
        words = dict(w.split("=", 1) for w in succeeded("user", "create", *user, *target).split() if "=" in w)
        for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"):
            monkeypatch.setenv(name, words[name])
        return words["AWS_ACCESS_KEY_ID"], words["AWS_SECRET_ACCESS_KEY"]

    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    data = tmp_path / "data"
    target, authority = ("--data", str(data)), f"{data}/certs/ca.pem"
    with running("--dax", "--tls", "--auth", "enforce", "--port", "0", *target) as up, closing(Client("things")) as dax:
        endpoint, url = up.endpoint(), up.line_with("DAX clients").split()[-1]
        signature = dax_signature(*become("app"), "", "us-east-1", time.time())
        allow("dax:GetItem", "dax:PutItem")
        assert "not an admin" in finished("cache", "flush", *target).stderr
        key, secret = become("root", "--admin")
        settings = CacheSettings(
            router_endpoint=endpoint, router_authorities=authority, dax_access_key_id=key, dax_secret_access_key=secret
        )
        async with aclosing(RouterBackend(settings, SystemClock())) as router:
            await router.call("CreateTable", table_request("things"))

        await dax.connect(url, signature, tls := ssl.create_default_context(cafile=authority))
        await dax.transact_put("b", ITEM)
        os.kill(pids_of(data)["cache"], signal.SIGKILL)
        eventually(lambda: finished("cache", "flush", *target).returncode == 0)
        await dax.connect(url, signature, tls)
        await dax.put("a", ITEM)
        assert await dax.get("a") == await dax.get("a", STRONG) == await dax.transact_get("b") == ITEM
        with pytest.raises(CallError, match=r"AccessDenied.*dax:BatchGetItem"):
            await dax.get_batch("a")

        [cache] = [each for each in json.loads((data / "run.json").read_text())["processes"] if each["role"] == "cache"]
        with urlopen(f"http://{cache['metrics']}/metrics") as page:  # noqa: ASYNC210
            metrics = page.read().decode()
        assert "trizone_cache_item_hits_total 1.0" in metrics
        assert 'trizone_cache_errors_total{operation="BatchGetItem"} 1.0' in metrics

        allow("dax:PutItem")
        with pytest.raises(CallError, match=r"AccessDenied.*dax:GetItem"):
            await asyncio.wait_for(read_forever(dax), 10)
        for entries in (1, 0):
            assert json.loads(succeeded("cache", "statistics", "--json", *target))["entries"] == entries
            succeeded("cache", "flush", *target)
        assert up.stop() == 0


async def read_forever(dax):
    while await dax.get("a"):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
