"""Stacks, mappings and Kinesis destinations in cluster backups and restores."""

import asyncio
import json
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.integration.backups.calls import back_up, contents, put
from tests.integration.backups.sites import StackSite
from tests.simulation.checkers.restores import table_request
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.invoke_server import InvokeServer
from tests.support.samples import stacks as samples
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.cluster.archive.catalog_copy import CatalogCopy
from trizone.cluster.archive.encoding import ArchiveDamagedError, decode_document
from trizone.cluster.archive.stack_copy import StackCopy
from trizone.cluster.encryption.envelope import is_sealed
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import limit_exceeded
from trizone.errors import ClientError
from trizone.operator_tools.backup import backup, feeds, restore
from trizone.operator_tools.backup.rows import RelayedRows
from trizone.toolkit.client import connect

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]

KINESIS = {"Fn::Sub": "arn:aws:kinesis:${AWS::Region}:${AWS::AccountId}:stream/changes"}
OUTPUTS = {
    "Outputs": {
        "Stream": {"Value": {"Fn::GetAtt": ["Orders", "StreamArn"]}},
        "Mapping": {"Value": {"Ref": "Audit"}},
        "Region": {"Value": {"Ref": "AWS::Region"}},
    }
}
STREAMING = samples.table(TableName="orders", **samples.STREAM, **samples.RECOVERY)


def keys_in(records):
    return sorted({each["dynamodb"]["Keys"]["id"]["S"] for each in records})


@pytest.fixture
def site(tmp_path, capsys):
    return StackSite(tmp_path, capsys)


def test_deploying_after_a_restore_keeps_named_and_generated_tables(site):
    with site.cluster("old") as client:
        site.deploy("named", Orders=samples.table(TableName="orders"))
        site.deploy("generated", Orders=samples.table())
        for table in (tables := client.list_tables()["TableNames"]):
            put(client, table, a=1)
        assert "2 stacks" in site.command("cluster", "backup", "nightly")
    with site.cluster("new") as client:
        assert "stack named: restored with 1 table" in site.command("cluster", "restore", "nightly")
        for name, table in zip(("generated", "named"), tables, strict=True):
            shown = site.deploy(name, "--env")
            assert ("is up to date" in shown, f"TABLE_ORDERS={table}" in shown) == (True, True)
            assert contents(client, table) == {"a": 1}
    with site.cluster("new", "--stack", str(site.folder / "named.json")) as client:
        assert contents(client, "orders") == {"a": 1}
        site.deploy("named", Orders=samples.table(TableName="orders", **samples.TTL))
        assert site.restore("nightly")["stack", "named"]["state"] == "kept"
        assert "is up to date" in site.deploy("named")
        site.command("stack", "delete", "named", "--delete-items")
        assert client.list_tables()["TableNames"] == tables[:1]


def test_a_drill_in_another_region_feeds_nothing_until_the_listed_commands_are_run(site):
    kinesis = FakeKinesis("changes")
    statement = {"Effect": "Deny", "Principal": "*", "Action": "dynamodb:DeleteBackup"}
    statement["Resource"] = {"Fn::Sub": "arn:aws:dynamodb:${AWS::Region}:${AWS::AccountId}:table/orders"}
    orders = samples.table(
        TableName="orders",
        **samples.STREAM | samples.RECOVERY | samples.units(5, 5),
        KinesisStreamSpecification={"StreamArn": KINESIS},
        ResourcePolicy={"PolicyDocument": {"Version": "2012-10-17", "Statement": [statement]}},
    )
    resources = {"Audit": samples.mapping(), "Target": samples.target(), "Policy": samples.scaling_policy()}
    with kinesis.served() as url, InvokeServer() as functions:
        functions.functions["audit"] = lambda _: None
        endpoints = ("--set", f"kinesis_endpoint={url}", "--set", f"lambda_endpoint={functions.url}")
        with site.cluster("old", *endpoints) as client:
            site.deploy("shop", sections=OUTPUTS, Orders=orders, **resources)
            site.deploy("regional", Named=samples.table(TableName={"Fn::Sub": "in-${AWS::Region}"}))
            put(client, "orders", old=1)
            back_up(client, "in-us-east-1")
            eventually(lambda: kinesis.records["changes"] and functions.handled["audit"])
            client.describe_continuous_backups(TableName="orders")
            eventually(lambda: client.list_backups()["BackupSummaries"][0]["BackupStatus"] == "AVAILABLE")
            uuid, _ = site.stack("shop")["Mapping"], site.await_latest_state()
        with site.cluster("new", *endpoints, "--region", "eu-west-1") as client:
            shown = site.command("cluster", "restore")
            assert "stack regional again replaces the table in-us-east-1 with an empty table" in shown
            assert ("stack shop again" in shown, "1 Kinesis destination and 1 mapping" in shown) == (False, True)
            assert "is up to date" in site.deploy("shop")
            stack, (mapping,) = site.stack("shop"), site.mappings()
            assert (stack["Stream"], stack["Mapping"], stack["Region"]) == (site.stream(), uuid, "eu-west-1")
            assert (mapping["State"], mapping["EventSourceArn"]) == ("Disabled", site.stream())
            assert "us-east-1" not in str(
                (stack, mapping, client.get_resource_policy(ResourceArn=site.stream().partition("/stream")[0]))
            )
            put(client, "orders", drill=2)
            entries = site.restore()
            words = {kind: shlex.split(each["command"]) for (kind, _), each in entries.items() if each["command"]}
            assert all(
                each[-4:] == ["--endpoint-url", site.endpoint, "--region", "eu-west-1"] for each in words.values()
            )
            assert keys_in(functions.handled["audit"]) == keys_in(kinesis.records["changes"]) == ["old"]
            client.enable_kinesis_streaming_destination(TableName="orders", StreamArn=words["Kinesis destination"][6])
            site.client("lambda").update_event_source_mapping(UUID=words["mapping"][4], Enabled=True)
            put(client, "orders", live=3)
            eventually(lambda: keys_in(functions.handled["audit"]) == ["drill", "live", "old"])
            eventually(lambda: keys_in(kinesis.records["changes"]) == ["live", "old"])
            assert [each for each in site.restore().values() if each["state"] != "restored"] == []
            assert site.mappings()[0]["State"] == "Enabled"


def test_a_global_table_restored_in_its_other_region_lists_its_replica_and_deploys_unchanged(site):
    with site.cluster("old", "--regions", "us-east-1,eu-west-1", "--routers", "1") as client:
        site.target = ("--data", str(site.folder / "old" / "us-east-1"))
        site.deploy("shop", Orders=samples.global_table("eu-west-1", TableName="orders"))
        put(client, "orders", a=1)
        site.command("cluster", "backup", "nightly")
    with site.cluster("drill") as client:
        replica = site.restore("nightly")["replica", "eu-west-1"]
        assert json.loads(shlex.split(replica["command"])[6]) == [{"Create": {"RegionName": "eu-west-1"}}]
        assert "is up to date" in site.deploy("shop")
    with site.cluster("west", "--region", "eu-west-1") as client:
        assert {kind for kind, _ in site.restore("nightly")} == {"table", "stack"}
        assert "is up to date" in site.deploy("shop")
        assert contents(client, "orders") == {"a": 1}


def test_a_stack_gets_the_tables_that_an_interrupted_or_partial_restore_left_out(site, monkeypatch):
    async def stop(*_):
        raise restore.CommandError("Interrupted.", code=1)

    with site.cluster("old") as client:
        site.deploy("shop", sections=OUTPUTS, Orders=STREAMING, Prices=samples.table(), Audit=samples.mapping())
        policy = site.folder / "policy.json"
        policy.write_text(json.dumps({"Statement": {"Effect": "Deny", "Action": "*", "Resource": site.stream()}}))
        site.command("user", "create", "app", "--no-key")
        site.command("user", "policy", "put", "app", "no-stream", policy)
        put(client, "orders", a=1)
        site.command("cluster", "backup", "nightly")
    (file,) = site.archive.glob("catalogs/*/nightly")
    copy = decode_document("", file.read_bytes(), CatalogCopy)
    data = site.archive / "clusters" / copy.root / "data" / str(copy.backups[copy.table_backups["orders"]].source.table)
    data.rename(hidden := site.folder / "hidden")
    with site.cluster("new") as client:
        with monkeypatch.context() as patched:
            patched.setattr(restore, "_run_jobs", stop)
            site.command("cluster", "restore", "nightly", code=1)
        shown = site.command("cluster", "restore", "nightly", code=1)
        assert "stack shop: restored with 1 table, and without Orders" in shown
        assert "left out, because its table was not restored" in shown
        assert "again creates an empty table for Orders" in shown
        site.client("cloudformation").update_termination_protection(StackName="shop", EnableTerminationProtection=True)
        hidden.rename(data)
        with monkeypatch.context() as patched:
            patched.setattr(restore.StackRestore, "add_all", stop)
            site.command("cluster", "restore", "nightly", code=1)
        assert "stack shop: restored with 2 tables\n" in site.command("cluster", "restore", "nightly")
        assert "is up to date" in site.deploy("shop")
        stack, (mapping,) = site.stack("shop"), site.mappings()
        assert stack["Stream"] == mapping["EventSourceArn"] == site.stream()
        assert (stack["EnableTerminationProtection"], contents(client, "orders")) == (True, {"a": 1})
        assert site.stream() in site.command("user", "policy", "show", "app", "no-stream")


def test_the_latest_state_follows_stacks_and_a_time_leaves_out_later_ones(site):
    with site.cluster("old") as client:
        site.deploy("shop", Orders=STREAMING)
        put(client, "orders", a=1)
        window = client.describe_continuous_backups(TableName="orders")["ContinuousBackupsDescription"]
        early = window["PointInTimeRecoveryDescription"]["LatestRestorableDateTime"].isoformat()
        put(client, "orders", b=2)
        for name in ("later", "Later", "gone", "lost"):
            site.deploy(name, Table=samples.table(**samples.RECOVERY))
        site.deploy("shop", Orders=STREAMING, Added=samples.table(**samples.RECOVERY))
        stacks = site.archive / "clusters" / site.await_latest_state() / "stacks"
        site.command("stack", "delete", "gone")
        site.await_latest_state()
        eventually(lambda: not list(stacks.glob("gone.*")))
    assert site.verdicts(code=0)[0]["latest state"] == "yes"
    next(stacks.glob("lost.*")).unlink()
    verdicts, damage = site.verdicts(code=1)
    assert (verdicts["latest state"], "stacks/lost." in str(damage)) == ("partly", True)
    with site.cluster("new") as client:
        entries = {
            name: each for (kind, name), each in site.restore("--time", early, code=1).items() if kind == "stack"
        }
        states = {"shop": "restored", "later": "left out", "Later": "left out", "lost": "failed"}
        assert {name: each["state"] for name, each in entries.items()} == states
        assert entries["shop"]["detail"] == "restored with 1 table, and without Added"
        site.deploy("shop")
        assert (len(client.list_tables()["TableNames"]), contents(client, "orders")) == (2, {"a": 1})


def test_an_operation_that_was_under_way_can_be_run_again(site):
    more = samples.table(TableName="orders", **samples.STREAM, **samples.RECOVERY, **samples.TTL)
    more["Properties"]["KinesisStreamSpecification"] = {"StreamArn": KINESIS}
    kinesis, answer = FakeKinesis("changes"), threading.Event()
    describe = kinesis.answer
    kinesis.answer = lambda *request: answer.wait(60) and describe(*request)
    with kinesis.served() as url:
        with site.cluster("old", "--set", f"kinesis_endpoint={url}") as client, ThreadPoolExecutor(1) as pool:
            site.deploy("shop", Orders=STREAMING)
            put(client, "orders", a=1)
            (file := site.folder / "shop.json").write_text(samples.template(Orders=more))
            pool.submit(site.client("cloudformation").update_stack, StackName="shop", TemplateBody=file.read_text())
            eventually(lambda: site.stack("shop")["StackStatus"] == "UPDATE_IN_PROGRESS")
            site.command("cluster", "backup", "nightly")
            answer.set()
        with site.cluster("new", "--set", f"kinesis_endpoint={url}") as client:
            assert "its operation was under way, so it is UPDATE_FAILED" in site.command(
                "cluster", "restore", "nightly"
            )
            site.deploy("shop")
            assert client.describe_time_to_live(TableName="orders")["TimeToLiveDescription"]["AttributeName"]
            assert (site.stack("shop")["StackStatus"], contents(client, "orders")) == ("UPDATE_COMPLETE", {"a": 1})


def test_the_same_stack_gets_its_deleted_table_back_and_another_one_of_its_name_stays(site):
    with site.cluster("old") as client:
        site.deploy("shop", sections=OUTPUTS, Orders=samples.table(**samples.STREAM), Audit=samples.mapping())
        (name,), former = client.list_tables()["TableNames"], site.stack("shop")["Mapping"]
        put(client, name, a=1)
        site.command("cluster", "backup", "nightly")
        client.delete_table(TableName=name)
        for _ in range(2):
            site.command("cluster", "restore", "nightly")
        assert ("is up to date" in site.deploy("shop"), contents(client, name)) == (True, {"a": 1})
        states = {each["UUID"]: each["State"] for each in site.mappings()}
        assert states == {former: "Enabled", site.stack("shop")["Mapping"]: "Disabled"}
    with site.cluster("new") as client:
        site.deploy("shop")
        own = site.stack("shop")
        shown = site.command("cluster", "restore", "nightly")
        assert f"the stack shop of this cluster does not own the restored {name}" in shown
        assert site.stack("shop") == own
        site.command("stack", "delete", "shop")
        site.command("cluster", "restore", "nightly")
        assert f"TABLE_ORDERS={name}" in site.deploy("shop", "--env")


def test_an_encrypted_cluster_archives_no_secret_of_a_stack_in_plain_text(site):
    keys, secret = site.folder / "keys", "open-sesame"
    assert main(["key", "create", "--file", str(keys)]) == 0
    sections = {"Parameters": {"Password": {"Type": "String", "NoEcho": True}}}
    with site.cluster("old", "--encryption-key-file", str(keys)):
        site.deploy("shop", "--parameter", f"Password={secret}", sections=sections, Orders=STREAMING)
        site.command("cluster", "backup", "nightly")
        site.await_latest_state()
    (named,), (latest,) = site.archive.glob("catalogs/*/nightly"), site.archive.glob("clusters/*/stacks/*")
    copies = decode_document("", named.read_bytes(), CatalogCopy).stack_copies
    for copy in (copies["shop"], decode_document("", latest.read_bytes(), StackCopy)):
        assert is_sealed(copy.body)
    for name in (["nightly"], [f"latest-{latest.parents[1].name}"]):
        with site.cluster(name[0], "--encryption-key-file", str(keys)):
            assert secret not in site.command("cluster", "restore", *name)
            assert site.stack("shop")["Parameters"] == [{"ParameterKey": "Password", "ParameterValue": "****"}]
            assert "is up to date" in site.deploy("shop", "--parameter", f"Password={secret}")


def test_a_drill_does_not_delete_the_backup_of_a_running_cluster_by_its_plain_name(site, monkeypatch):
    with site.cluster("production") as production:
        production.create_table(**table_request("orders"))
        site.command("cluster", "backup", "nightly")
        its_target = site.target
        with site.cluster("drill"):
            site.command("cluster", "restore", "nightly")
            production.create_table(**table_request("later"))
            drill, site.target = site.target, its_target
            site.await_latest_state()
            site.target = drill
            assert "belongs to another cluster" in site.command("cluster", "backup", "--delete", "nightly", code=1)
        assert list(site.archive.glob("catalogs/*/nightly"))
    with site.cluster("drill"):  # it has taken over, and the other one has been stopped for long enough
        monkeypatch.setattr(backup, "RUNNING_S", 0)
        site.command("cluster", "backup", "--delete", "nightly")
    assert not list(site.archive.glob("catalogs/*/nightly"))


def test_a_backup_is_neither_overwritten_nor_deleted_in_place_of_another_of_its_name(site, monkeypatch):
    async def overtaken(parts, *arguments):
        monkeypatch.undo()
        await backup.create_backup(cluster, "nightly")
        return await parts.finish(*arguments)

    async def unreadable(_store, key):
        raise ArchiveDamagedError(key)

    with site.cluster("old") as client:
        cluster = connect(site.folder / "old")
        client.create_table(**table_request("orders"))
        monkeypatch.setattr(backup.TableBackups, "finish", overtaken)
        assert "is taken" in site.command("cluster", "backup", "nightly", code=1)
        monkeypatch.setattr(backup, "read_catalog", unreadable)
        site.command("cluster", "backup", "failed", code=1)
        assert "failed" not in site.command("cluster", "backup", "--list")
        with pytest.raises(restore.CommandError, match="now the name of another backup"):
            asyncio.run(backup.delete_backup(cluster, "nightly", written=1.0))
        assert len(client.list_backups()["BackupSummaries"]) == 1
        client.delete_table(TableName="orders")
        assert site.restore("nightly")["table", "orders"]["state"] == "restored"


def test_auto_admin_relays_no_call_for_a_users_table(site):
    async def query_orders(admin):
        rows = RelayedRows(admin, await admin.topology())
        await rows.call(Call(rows.topology.table_named("orders"), ALL_KEYS.low, storage_pb2.Query()))

    with site.cluster("old"):
        site.deploy("shop", Orders=samples.table(TableName="orders", **samples.STREAM), Audit=samples.mapping())
        with pytest.raises(ClientError, match="only queries the rows of stacks"):
            connect(site.folder / "old").with_admin(query_orders)


def test_a_restored_stream_has_exact_ends(site):
    with site.cluster("held") as client:
        site.deploy("shop", Orders=samples.table(TableName="orders", **samples.STREAM))
        site.command("cluster", "backup", "nightly")
        site.command("stack", "delete", "shop")
        eventually(lambda: not client.list_tables()["TableNames"])
        site.restore("nightly")
        stream = connect(site.folder / "held").with_admin(lambda admin: admin.topology()).table_named("orders").stream
        assert (stream.dated_shards, stream.exact_ends) == (True, True)


def test_a_mapping_whose_stream_had_ended_does_not_fail_a_restore(site):
    with site.cluster("old") as client:
        site.deploy("shop", Orders=STREAMING, Audit=samples.mapping())
        client.delete_table(TableName="orders")
        client.get_waiter("table_not_exists").wait(TableName="orders", WaiterConfig={"Delay": 0.1, "MaxAttempts": 300})
        site.command("cluster", "backup", "nightly")
    with site.cluster("new"):
        assert "the backup has no table with its stream" in site.command("cluster", "restore", "nightly")


def test_a_restore_that_leaves_out_a_mapping_fails(site, monkeypatch):
    def refuse(*_):
        raise limit_exceeded("There are too many mappings")

    with site.cluster("old"):
        site.deploy("shop", Orders=STREAMING, Audit=samples.mapping())
        site.command("cluster", "backup", "nightly")
    with site.cluster("new") as client:
        with monkeypatch.context() as patched:
            patched.setattr(feeds, "check_room", refuse)
            assert "1 mapping could not be restored" in site.command("cluster", "restore", "nightly", code=1)
        assert client.list_tables()["TableNames"] == ["orders"]
        site.command("cluster", "restore", "nightly")
        assert len(site.mappings()) == 1
