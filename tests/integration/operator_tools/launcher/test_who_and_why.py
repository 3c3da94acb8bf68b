"""On real processes: the logs and `trizone requests` say who changed what, and why a request failed."""

import json
import os
import re
import signal
from contextlib import closing

import pytest

from tests.integration.console.samples import key, new_table
from tests.support.launching import called, pids_of, running
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client import connect, kept_records
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.rotating


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Yield the data directory, the endpoint that two routers share, and the key of the admin cleanup-job."""
    data = tmp_path_factory.mktemp("cluster") / "data"
    options = ("--port=0", "--auth=enforce", "--routers=2", "--set=log_segment_bytes=4194304", "--set=retry_seconds=2")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CONFIG_HOME", str(data.parent))
        with running("--data", str(data), *options) as up:
            endpoint = up.endpoint()
            user = json.loads(called("user", "create", "cleanup-job", "--admin", "--json", f"--data={data}").stdout)
            patch.setenv("AWS_ACCESS_KEY_ID", user["access_key"])
            patch.setenv("AWS_SECRET_ACCESS_KEY", user["secret"])
            patch.setenv("AWS_REGION", "us-east-1")
            yield data, endpoint, user


def logged(data, *words):
    lines = called("logs", "-n", "5000", f"--data={data}").stdout.splitlines()
    return [line for line in lines if all(word in line for word in words)]


def kept(*options):
    shown = called("requests", "--json", *options)
    assert shown.returncode == ("did not answer" in shown.stderr), shown.stderr
    return [json.loads(line) for line in shown.stdout.splitlines()], shown.stderr


def fail_once(router, operation, **request):
    client = RouterClient(router.endpoint)
    client.failures_max = 0
    with closing(client), pytest.raises(ApiError):
        client.call(operation, **request)


def test_the_log_says_who_deleted_a_table_and_who_made_that_user(cluster):
    data, endpoint, user = cluster
    with closing(RouterClient(parse_endpoint(endpoint))) as api:
        new_table(api, "payroll")
        api.call("DeleteTable", TableName="payroll")
    assert logged(data, "audit", "DeleteTable", "payroll", "cleanup-job", user["access_key"], "127.0.0.1")
    assert logged(data, "audit", "CreateUser", "cleanup-job", "admin:granted", "operator:", "127.0.0.1")
    assert logged(data, "audit", f"key:{user['access_key']}:created")
    assert len(logged(data, "audit", "DeleteTable")) == 1
    assert not logged(data, user["secret"])
    assert called("node", "drain", "nowhere", f"--data={data}").returncode
    assert re.search("ManageNodes nowhere .* by operator:.*: ValidationException", str(connect(data).status().events))


@pytest.mark.parametrize("reaches_own_addresses", [True, False])
def test_the_shared_endpoint_leads_to_the_requests_of_all_routers(cluster, monkeypatch, reaches_own_addresses):
    data, endpoint, _ = cluster
    table = f"absent-{reaches_own_addresses}"
    for router in connect(data).routers:
        fail_once(router, "GetItem", TableName=table, Key=key("a"))
    if not reaches_own_addresses:
        monkeypatch.setattr(kept_records, "_addresses", lambda *_: [])
    records, problems = kept("--recent", "--table", table, "--endpoint", endpoint)
    assert ([each["router"].split()[0] for each in records], problems) == (["router-1", "router-2"], "")
    assert kept("--id", records[1]["request_id"], "--endpoint", endpoint)[0] == records[1:]
    assert called("requests", "--id", "unknown", "--endpoint", endpoint).returncode == 1


def test_a_frozen_router_is_named_and_the_other_answers(cluster):
    data, _, _ = cluster
    fail_once(connect(data).routers[1], "GetItem", TableName="beside-frozen", Key=key("a"))
    os.kill(pid := pids_of(data)["router-1"], signal.SIGSTOP)
    try:
        records, problems = kept("--recent", "--table", "beside-frozen", f"--data={data}")
    finally:
        os.kill(pid, signal.SIGCONT)
    assert len(records) == 1
    assert re.fullmatch(r"Router router-1 at \S+ \(pid \d+\) did not answer\. .*\n", problems)


def test_requests_that_fail_with_two_zones_down_are_explained(cluster):
    data, _, _ = cluster
    router = connect(data).router
    with closing(router):
        new_table(router, "orders")
    for zone in "ab":
        router.add_fault("kill", node=f"us-east-1{zone}-1")
    put = {"TableName": "orders", "Item": key("a")}
    fail_once(router, "PutItem", **put)
    fail_once(router, "TransactWriteItems", TransactItems=[{"Put": put}], ClientRequestToken="once")
    records, _ = kept("--slow", "--errors", "--table", "orders", f"--data={data}")
    assert {each["operation"] for each in records} == {"PutItem", "TransactWriteItems"}
    for record in records:
        assert logged(data, record["request_id"], "orders", "partition", "us-east-1c-1")
        explained = called("requests", "--id", record["request_id"], f"--data={data}").stdout
        assert re.search(r"user cleanup-job.*time: .*partition \d+ on us-east-1c-1", explained, re.DOTALL)
    assert len(logged(data, "audit", "AddFault", "kill", "cleanup-job")) == 2
