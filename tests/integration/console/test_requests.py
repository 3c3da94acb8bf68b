"""The console's requests and copied code against a cluster, without a browser."""

import contextlib
import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from tests.clients.environments import CLIENTS, HOME, OPENTOFU, Client, NotHereError, prepare
from tests.integration.console.samples import ATTRIBUTES, BINARY, QUOTES, key, new_table, stored
from tests.support.samples.designs import shop
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.console.lab.pages import export
from trizone.console.model import forms, item_actions, paging, stream_tail
from trizone.console.model.actions import ApiAction
from trizone.console.model.item_actions import Criterion
from trizone.console.model.snippets import snippets
from trizone.console.operations import TableEmptying
from trizone.console.session import ConsoleSession
from trizone.console.transfers import SearchExport
from trizone.dynamo.errors import ApiError
from trizone.dynamo.table import Throughput
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

KNOWN = {client.name: client for client in CLIENTS}
TOOLS = {
    "AWS CLI": (Client("aws-cli-2", "", conda=("awscli>=2",)), ["sh", "-e"]),
    "JavaScript": (KNOWN["javascript-streams"], ["node", "--input-type=module"]),
    "boto3": (None, [sys.executable]),
}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as started:
        yield started


@pytest.fixture(scope="module")
def endpoint(cluster):
    return cluster.endpoint


@pytest.fixture
def session(endpoint):
    opened = ConsoleSession(parse_endpoint(endpoint), "us-east-1")
    yield opened
    opened.close()


def installed(client):
    try:
        prepare(client, HOME / client.name)
    except NotHereError as error:
        pytest.skip(str(error))
    return HOME / client.name


def run(command, folder, code=None):
    path = f"{folder}/conda/bin:{folder}/bin:{os.environ['PATH']}"
    environment = {"PATH": path, "HOME": str(folder), "AWS_EC2_METADATA_DISABLED": "true", "LANG": "C.UTF-8"}
    done = subprocess.run(command, input=code, cwd=folder, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("width", [1, 96, 600])
def test_a_write_that_races_with_a_save_is_never_lost(session, api, width):
    old = key("a") | {f"a{n}": {"N": "1"} for n in range(width)} | {"gone": {"S": ""}}
    new = key("a") | {f"a{n}": {"N": "2"} for n in range(width)} | {"added": {"S": ""}}
    table = new_table(api, f"raced{width}")
    save, delete = item_actions.update_item(table, old, new), item_actions.delete_item(table, old)
    for name, action in (("a0", save), ("gone", save), ("added", save), ("a0", delete)):
        api.call("PutItem", TableName=table.name, Item=old | {name: {"S": "theirs"}})
        with pytest.raises(ApiError, match="conditional request failed"):
            session.send(action)
    api.call("PutItem", TableName=table.name, Item=old | {"other": {"S": "theirs"}})
    session.send(save)
    assert stored(api, table.name) == [new | {"other": {"S": "theirs"}}]


@pytest.mark.parametrize("partiql", [False, True])
def test_pages_of_a_filter_have_each_match_once(session, api, monkeypatch, partiql):
    monkeypatch.setattr(paging, "FILTERED_LIMIT", 40)
    monkeypatch.setattr(paging, "PAGE_REQUESTS_MAX", 2)
    table = new_table(api, f"filtered{partiql}", [key("a", n) | {"a.b": {"N": str(n)}} for n in range(160)])
    action = item_actions.search(table, "", [], [Criterion("a.b", "N", ">=", "100")], descending=False)
    if partiql:
        action = ApiAction("ExecuteStatement", {"Statement": f'SELECT * FROM {table.name} WHERE "a.b" >= 100'})
    pages = [paging.read_page(session.send, action, paging.PageStart())]
    while pages[-1].following:
        pages.append(paging.read_page(session.send, action, pages[-1].following))
    assert [len(page.items) for page in pages] == [0, 25, 25, 10]
    assert [int(item["sk"]["N"]) for page in pages for item in page.items] == list(range(100, 160))


def test_the_stream_is_followed_through_a_split_and_a_backlog(session, api, cluster, monkeypatch):
    monkeypatch.setattr(stream_tail, "READ_LIMIT", 3)
    new_table(api, "tailed", [key("a", n) for n in range(5)], "KEYS_ONLY")
    tail = stream_tail.StreamTail(session.send, session.details("tailed").stream_arn)
    assert eventually(lambda: tail.poll() or tail.skipped)
    api.call("PutItem", TableName="tailed", Item=key("a", 10))
    cluster.faults.split_shards("tailed", key={"pk": "a"})
    api.call("PutItem", TableName="tailed", Item=key("a", 11))
    eventually(lambda: tail.poll() or len(tail.records) >= 5)
    assert [record["dynamodb"]["Keys"] for record in tail.records[:2]] == [key("a", 11), key("a", 10)]


@pytest.mark.slow
def test_used_and_throttled_capacity_are_reported():
    with Cluster(settings={"throttling": "dynamodb"}) as cluster:
        session = ConsoleSession(parse_endpoint(cluster.endpoint), "us-east-1")
        request = forms.new_table("small", "", "pk", "S", "", "S").request
        units = {"ReadCapacityUnits": 1, "WriteCapacityUnits": 1}
        cluster.client().create_table(**request | {"BillingMode": "PROVISIONED", "ProvisionedThroughput": units})

        def is_reported():
            with contextlib.suppress(ApiError):
                session.send(ApiAction("PutItem", {"TableName": "small", "Item": key("a")}))
            (hot,) = session.router.hot_keys("small")
            return hot.consumed and hot.consumed[-1][0] == 0 < hot.consumed[-1][1] < hot.refused[-1][1]

        assert eventually(is_reported, timeout=60)


def described(session, api, name):
    """A table with every part of a schema, as the console reads it. It is renamed, so that it can be created again."""
    table = forms.new_table(name, "NEW_IMAGE", "pk", "S", "sk", "N").result
    table = replace(table, billing="PROVISIONED", throughput=Throughput(5, 7))
    table = forms.create_index(table).build("global", "ALL", QUOTES, "S", "", "S", "5", "7", "").result
    local = {
        "IndexName": "local",
        "KeySchema": [table.request["KeySchema"][0], {"AttributeName": QUOTES, "KeyType": "RANGE"}],
        "Projection": {"ProjectionType": "INCLUDE", "NonKeyAttributes": ["big"]},
    }
    api.call("CreateTable", **table.request, LocalSecondaryIndexes=[local], Tags=[{"Key": "a b", "Value": "c"}])
    table = active(session, name)
    return replace(table, name=f"-{name}.copy")


def active(session, name):
    eventually(lambda: session.details(name).described["TableStatus"] == "ACTIVE")
    return session.details(name).definition


@pytest.mark.extended
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "tool", ["boto3", *(pytest.param(name, marks=pytest.mark.slow) for name in ("AWS CLI", "JavaScript"))]
)
def test_copied_code_runs_as_it_is(session, api, tmp_path, tool):
    client, command = TOOLS[tool]
    folder = installed(client) if client else tmp_path

    def copy(action):
        return run(command, folder, snippets(action, session.options)[tool])

    table = described(session, api, tool.replace(" ", ""))
    copy(ApiAction("CreateTable", table.request))
    assert active(session, table.name) == table
    old = key(QUOTES) | ATTRIBUTES | BINARY
    new = old | {"long": {"S": "'" * 200_000}}
    copy(item_actions.create_item(table, old))
    assert old["big"]["N"] in copy(
        item_actions.search(table, "local", [Criterion("pk", value=QUOTES)], [], descending=True)
    )
    copy(item_actions.update_item(table, old, new))
    assert stored(api, table.name) == [new]
    assert "shardId-" in copy(ApiAction("DescribeStream", {"StreamArn": session.details(table.name).stream_arn}))


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_copied_terraform_creates_the_same_table(session, api, tmp_path):
    tofu = installed(OPENTOFU) / "conda"
    table = replace(described(session, api, "terraform"), ttl_attribute="${expires}", recovery=True)
    (tmp_path / "main.tf").write_text(snippets(ApiAction("CreateTable", {}, table), session.options)["Terraform"])
    source = next(tofu.glob("plugins/*/*/aws")).relative_to(tofu / "plugins")  # the installed provider
    providers = {"terraform": {"required_providers": {"aws": {"source": str(source)}}}}
    (tmp_path / "providers.tf.json").write_text(json.dumps(providers))
    run([tofu / "bin/tofu", "init", f"-plugin-dir={tofu}/plugins"], tmp_path)
    run([tofu / "bin/tofu", "apply", "-auto-approve", "-no-color"], tmp_path)
    assert active(session, table.name) == table


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_copied_cloudformation_passes_the_linter(session, api):
    folder = installed(Client("cfn-lint", "", python=("cfn-lint",)))
    table = replace(described(session, api, "template"), ttl_attribute="expires", recovery=True)
    template = snippets(ApiAction("CreateTable", {}, table), session.options)["CloudFormation"]
    assert not run(["cfn-lint", "--ignore-checks", "E1029"], folder, template).strip()  # ${a} is meant literally


def with_vector_index(name):
    form = forms.create_vector_index(forms.new_table(name, "NEW_IMAGE", "pk", "S", "sk", "N").result)
    return form.build("near", "INCLUDE", "v", "2", "DOT_PRODUCT", QUOTES, "S", "note", [("year", "N")]).result


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("tool", ["boto3", "AWS CLI", "JavaScript"])  # CI runs the first, which installs nothing
def test_copied_code_creates_and_searches_a_vector_index(session, api, tmp_path, tool):
    client, command = TOOLS[tool]
    folder, table = installed(client) if client else tmp_path, with_vector_index(f"vectors{tool.replace(' ', '')}")
    run(command, folder, snippets(ApiAction("CreateTable", table.request), session.options)[tool])
    assert active(session, table.name).vector_indexes == table.vector_indexes
    api.call("PutItem", TableName=table.name, Item=key("a") | {QUOTES: {"S": QUOTES}, "v": {"L": [{"N": "7"}] * 2}})
    search = item_actions.search_vectors(table, "near", "-1 1001", "1", {QUOTES: QUOTES})
    assert "7000" in run(command, folder, snippets(search, session.options)[tool])


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("replicas", [(), ("us-east-1", "eu-west-1")])
def test_copied_cloudformation_with_a_vector_index_passes_the_linter(session, replicas):
    folder = installed(Client("cfn-lint", "", python=("cfn-lint",)))
    action = ApiAction("CreateTable", {}, replace(with_vector_index("template"), replicas=replicas))
    template = snippets(action, session.options)["CloudFormation"]
    assert '"VectorIndexes"' in template
    assert not run(["cfn-lint", "--ignore-checks", "E1029"], folder, template).strip()


@pytest.mark.parametrize("pauses", [0, 1], ids=["before the start", "while throttled"])
def test_emptying_spares_a_new_table_of_the_same_name(cluster, session, api, monkeypatch, pauses):
    def create_again():
        cluster.faults.clear()
        api.call("DeleteTable", TableName=name)
        eventually(lambda: name not in session.table_names())
        new_table(api, name, [key("a")])

    table = new_table(api, name := f"again{pauses}", [key("a")])
    emptying = TableEmptying(session, table, session.details(name).described["TableId"])
    if pauses:
        cluster.faults.throttle(table=name, operation="BatchWriteItem")
        monkeypatch.setattr(emptying._client, "pause", lambda seconds: seconds and create_again())
    else:
        create_again()
    with contextlib.closing(emptying), pytest.raises(ValueError, match="deleted and created again"):
        emptying.run()
    assert stored(api, name) == [key("a")]


def test_an_export_fails_if_its_table_is_created_again_between_two_pages(session, api, monkeypatch, tmp_path):
    def call(operation, **request):
        if "ExclusiveStartKey" in request:
            api.call("DeleteTable", TableName=table.name)
            eventually(lambda: table.name not in session.table_names())
            new_table(api, table.name, [])
        return api.call(operation, request | ({"Limit": 1} if operation == "Scan" else {}))

    table = new_table(api, "exported-again", [key("a"), key("b")])
    table_id = session.details(table.name).described["TableId"]
    with contextlib.closing(SearchExport(session, table, table_id, item_actions.scan_keys(table))) as exporting:
        assert len(exporting.write(tmp_path, "json").read_text().splitlines()) == 2
        monkeypatch.setattr(exporting._client, "call", call)
        with pytest.raises(ValueError, match="deleted and created again"):
            exporting.write(tmp_path, "json")


def test_the_labs_sample_gives_up_on_a_table_that_stays_throttled(cluster, session, monkeypatch):
    monkeypatch.setattr(export, "SAMPLE_S", 1)
    client = RouterClient(session.endpoint, session.variables)
    with cluster.faults.throttle(operation="BatchWriteItem"), ThreadPoolExecutor(1) as thread:
        job = thread.submit(export.create_table, session, client, shop(), with_items=True)
        with contextlib.closing(client), pytest.raises(ValueError, match=r"orders was created, but .* over 1 s"):
            job.result(60)
