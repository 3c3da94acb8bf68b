"""AWS's DAX clients across restarts, faults, bad neighbours and TLS, and in the example of the docs."""

import json
import re
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress

import boto3
import pytest

from tests.clients.dax_clients import DAX_CLIENTS, dax_client, installed
from tests.clients.environments import INSTALL_SECONDS_MAX
from tests.clients.projects import environment, trust_store
from tests.support.doc_commands import blocks, page
from tests.support.endpoint import n, new_table, s
from tests.support.fakes.dax import GREETING
from tests.support.launching import Up, finished, running, trizone_command
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = [pytest.mark.slow, pytest.mark.timeout(INSTALL_SECONDS_MAX)]
each_client = pytest.mark.parametrize("language", DAX_CLIENTS)
KEY = {"p": s("tea")}


@pytest.fixture
def cluster():
    with Cluster(dax=True, lazy_partitions=False) as cluster:
        cluster.client().create_table(**new_table("shop", "p:S"))
        yield cluster


@contextmanager
def cache_process(cluster, address="127.0.0.1:0"):
    """Yields its address, and then kills it."""
    cache = Up("--router", cluster.endpoint, "--listen", address, command=trizone_command("cache"))
    try:
        yield re.search(r"dax://([\d.:]+)", cache.line_with("serves at"))[1]
    finally:
        cache.process.kill()
        cache.process.wait()


def put(dax, **attributes):
    return dax("put_item", TableName="shop", Item=KEY | attributes)


def get(dax):
    return dax("get_item", TableName="shop", Key=KEY)


@each_client
def test_names_keep_their_ids_when_the_cache_is_killed(cluster, language):
    with ExitStack() as first_cache:
        address = first_cache.enter_context(cache_process(cluster))
        with dax_client(language, f"dax://{address}", CALL_MS="5000") as old:
            assert put(old, price=n(3)) == {}
            assert get(old) == {"Item": KEY | {"price": n(3)}}
            first_cache.close()
            with cache_process(cluster, address), dax_client(language, f"dax://{address}") as new:
                assert put(new, age=n(40)) == {}
                eventually(lambda: "error" not in get(old), timeout=60)  # it must use up its dead connections
                assert get(old) == {"Item": KEY | {"age": n(40)}}
                assert put(old, price=n(7)) == {}
                counts = json.loads(finished("cache", "statistics", "--json", "--dax", f"dax://{address}").stdout)
                assert counts["requests"]["DefineAttributeListId"] == 1, "the old client must use the id that it had"
                assert get(new) == {"Item": KEY | {"price": n(7)}}
    assert cluster.client().scan(TableName="shop", ConsistentRead=True)["Items"] == [KEY | {"price": n(7)}]


@pytest.mark.parametrize(("language", "attempts"), [("python", 3), ("javascript", 1), ("java1", 1), ("java2", 1)])
def test_attempts_of_a_failed_condition(cluster, language, attempts):
    with dax_client(language, cluster.dax.endpoint) as dax:
        answer = dax("put_item", TableName="shop", Item=KEY, ConditionExpression="attribute_exists(p)")
    assert answer["error"] == "ConditionalCheckFailedException"
    assert cluster.dax.statistics()["requests"]["PutItem"] == attempts


@each_client
def test_unprocessed_parts_of_batches_come_back_whole(cluster, language):
    keys = [{"p": s(str(number))} for number in range(6)]
    puts = [{"PutRequest": {"Item": key | {"v": n(1)}}} for key in keys]
    with dax_client(language, cluster.dax.endpoint) as dax:
        cluster.faults.unprocessed()
        left = dax("batch_get_item", RequestItems={"shop": {"Keys": keys}})["UnprocessedKeys"]["shop"]["Keys"]
        assert left
        assert all(key in keys for key in left)
        rounds = [(puts, 6), ([{"DeleteRequest": {"Key": key}} for key in keys], 0)]
        # Whatever the server sends, the JavaScript client never looks up the names of an unprocessed put, and version
        # 2 for Java throws at an unprocessed delete.
        for writes, count in {"javascript": rounds[1:], "java2": rounds[:1]}.get(language, rounds):
            cluster.faults.unprocessed()
            left = dax("batch_write_item", RequestItems={"shop": writes})["UnprocessedItems"]
            assert all(write in writes for write in left["shop"])
            cluster.faults.clear()
            assert dax("batch_write_item", RequestItems=left)["UnprocessedItems"] == {}
            assert cluster.client().scan(TableName="shop", ConsistentRead=True)["Count"] == count


def test_a_client_works_on_while_bad_connections_are_closed(cluster):
    port = int(cluster.dax.endpoint.rpartition(":")[2])
    with dax_client("python", cluster.dax.endpoint) as dax:
        for number, data in enumerate([b"\xff", b"\x5b" + b"\xff" * 8, b"\x81" * 100_000, b"\x9f" + b"\x80" * 600_000]):
            with socket.create_connection(("127.0.0.1", port), timeout=20) as bad, suppress(ConnectionError):
                bad.sendall(GREETING + data)
                assert b"cannot read the request" in bad.makefile("rb").read()
            assert put(dax, v=n(number)) == {}
            assert get(dax) == {"Item": KEY | {"v": n(number)}}
    assert cluster.dax.statistics()["errors"] == {"Malformed": 4}


@each_client
def test_tls_signatures_and_permissions(language, tmp_path, monkeypatch):
    def user(*words):
        made = json.loads(finished("user", "create", *words, "--json").stdout)
        return made["access_key"], made["secret"]

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    authority = str(tmp_path / "data/certs/ca.pem")
    trust = {"SSL_CERT_FILE": authority, "NODE_EXTRA_CA_CERTS": authority}
    (tmp_path / "policy.json").write_text(blocks(page("docs/using/dax.md"), "json")[0])
    with running("--port", "0", "--dax", "--tls", "--auth", "enforce") as up:
        endpoint, url = up.endpoint(), up.line_with("daxs://").split()[-1]
        trust |= trust_store(tmp_path / "data/certs/ca.pem") if language in ("java1", "java2") else {}
        root, app = user("root", "--admin"), user("app")
        assert finished("user", "policy", "put", "app", "dax", "policy.json").returncode == 0
        client = boto3.client("dynamodb", "us-east-1", None, True, authority, endpoint, *root)
        client.create_table(**new_table("shop", "p:S"))
        client.get_waiter("table_exists").wait(TableName="shop", WaiterConfig={"Delay": 1})
        with dax_client(language, url, *app, **trust) as dax:
            assert put(dax, v=s("x" * 300_000)) == {}
            assert dax("delete_item", TableName="shop", Key=KEY)["error"] == "AccessDeniedException"
            assert get(dax) == {"Item": KEY | {"v": s("x" * 300_000)}}
        with dax_client(language, url, app[0], "wrong", **trust) as dax:
            assert "error" in get(dax)


def test_the_example_of_the_docs(tmp_path):
    (packages,) = installed("python").glob("lib/*/site-packages")
    (tmp_path / "conftest.py").write_text(f"import sys; sys.path.append({str(packages)!r})")
    (tmp_path / "test_example.py").write_text(blocks(page("docs/using/dax.md"), "python")[0])
    done = subprocess.run(
        [sys.executable, "-m", "pytest"], cwd=tmp_path, env=environment(), capture_output=True, text=True
    )
    assert (done.returncode, "1 passed" in done.stdout) == (0, True), done.stdout
