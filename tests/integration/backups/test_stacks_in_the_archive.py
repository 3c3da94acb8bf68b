"""Cluster backups and restores whose stacks cannot be read, are damaged, or pass through mutual TLS."""

import asyncio
import time

import pytest

from tests.integration.backups.calls import contents, put
from tests.integration.backups.sites import StackSite
from tests.support.samples import stacks as samples
from tests.support.waiting import eventually
from trizone.__main__ import main
from trizone.cluster.archive.encoding import encode_document
from trizone.cluster.archive.stack_copy import StackCopy
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.net.grpc_transport import GrpcTransport
from trizone.cluster.net.transport import TransportError
from trizone.cluster.requests.call import Call, PartitionSplitError
from trizone.cluster.security.own_credentials import security_of
from trizone.cluster.wire import storage_pb2
from trizone.errors import ClientError
from trizone.operator_tools.backup.rows import RelayedRows
from trizone.operator_tools.backup.verify import ArchiveCheck
from trizone.toolkit.client import connect

pytestmark = [pytest.mark.slow, pytest.mark.timeout(240)]

ORDERS = samples.table(TableName="orders", **samples.STREAM, **samples.RECOVERY)


@pytest.fixture
def site(tmp_path, capsys):
    return StackSite(tmp_path, capsys)


def test_tables_are_backed_up_although_the_stacks_cannot_be_read_or_encrypted(site, monkeypatch):
    async def call(rows, request):
        if failures:
            raise failures.pop()
        return await relay(rows, request)

    keys, relay = site.folder / "keys", RelayedRows.call
    assert main(["key", "create", "--file", str(keys)]) == 0
    monkeypatch.setattr(RelayedRows, "call", call)
    with site.cluster("old", "--encryption-key-file", str(keys)) as client:
        site.deploy("shop", Orders=ORDERS)
        put(client, "orders", a=1)
        failures = [PartitionSplitError()]
        assert "1 stack" in site.command("cluster", "backup", "split")
        failures = 100 * [PartitionSplitError()]
        assert "no stacks, because they cannot be read" in site.command("cluster", "backup", "unavailable", code=1)
        failures = []
        with monkeypatch.context() as patched:  # the operator may not read the servers' key file
            patched.setattr("trizone.cluster.archive.keys.key_service_of", lambda *_: None)
            output = site.command("cluster", "backup", "keyless", code=1)
            assert "no stacks, because this command cannot encrypt" in output
        client.delete_table(TableName="orders")
        assert "not copied into keyless" in site.command("cluster", "restore", "keyless", code=1)
        assert contents(client, "orders") == {"a": 1}


def flipped(data, *offsets):
    return bytes(byte ^ (at in offsets) for at, byte in enumerate(data))


def test_a_damaged_stack_is_named_and_stops_no_other(site):
    damages = {
        "cut": lambda data: data[: len(data) // 2 - 1],
        "empty": lambda _: b"",
        "flipped": lambda data: flipped(data, 40, len(data) // 2 + 40),
        "misplaced": lambda _: next(stacks.glob("shop.*")).read_bytes(),
        "halved": lambda data: data[: len(data) // 2],  # a document has two copies
        "spared": lambda data: flipped(data, 40),
    }
    with site.cluster("old") as client:
        site.deploy("shop", Orders=ORDERS)
        put(client, "orders", a=1)
        for name in (*damages, "unreadable"):
            site.deploy(name, Table=samples.table(**samples.RECOVERY))
        site.command("cluster", "backup", "nightly")
        stacks = site.archive / "clusters" / site.await_latest_state() / "stacks"
    for name, damaged in damages.items():
        (file,) = stacks.glob(f"{name}.*")
        file.write_bytes(damaged(file.read_bytes()))
    verdicts, damage = site.verdicts(code=1)
    assert verdicts["latest state"] == "partly"
    assert {each["key"].rpartition("/")[2].partition(".")[0] for each in damage} == set(damages)
    next(stacks.glob("unreadable.*")).write_bytes(encode_document(StackCopy("unreadable", b"no row")))
    (named,) = site.archive.glob("catalogs/*/nightly")
    named.write_bytes(named.read_bytes()[: named.stat().st_size // 3])
    assert site.verdicts(code=1)[0]["cluster backup"] == "no"
    with site.cluster("new") as client:
        assert "damaged or missing" in site.command("cluster", "restore", "nightly", code=1)
        states = {name: each["state"] for (kind, name), each in site.restore(code=1).items() if kind == "stack"}
        failed = dict.fromkeys(("cut", "empty", "flipped", "misplaced", "unreadable"), "failed")
        assert states == failed | dict.fromkeys(("shop", "halved", "spared"), "restored")
        assert contents(client, "orders") == {"a": 1}


def test_a_stack_that_is_deleted_during_a_check_is_no_damage(site, monkeypatch):
    async def after_deleting(*arguments):
        site.client("cloudformation").delete_stack(StackName="gone")
        eventually(lambda: not list(stacks.glob("gone.*")))
        return await check_stacks(*arguments)

    check_stacks = ArchiveCheck._check_stacks
    with site.cluster("old"):
        site.deploy("shop", Orders=ORDERS)
        site.deploy("gone", Table=samples.table())
        stacks = site.archive / "clusters" / site.await_latest_state() / "stacks"
        monkeypatch.setattr(ArchiveCheck, "_check_stacks", after_deleting)
        verdicts, damage = site.verdicts(code=0)
        assert (verdicts["latest state"], damage) == ("yes", [])


def test_stacks_and_mappings_pass_through_mutual_tls_and_only_for_operators(site, monkeypatch):
    async def query_progress(admin):
        rows = RelayedRows(admin, await admin.topology())
        await rows.call(Call(rows.topology.internal_table("triggers"), ALL_KEYS.low, storage_pb2.Query()))

    async def call_as_router(settings):
        transport = GrpcTransport(security_of(settings, "router", time.time))
        try:
            await transport.call(settings.auto_admins[0], "Admin/Status", b"", 20)
            with pytest.raises(TransportError, match="its certificate does not allow"):
                await transport.call(settings.auto_admins[0], "Admin/Rows", b"", 20)
        finally:
            await transport.close()

    monkeypatch.setenv("AWS_CA_BUNDLE", str(site.folder / "old" / "certs" / "ca.pem"))
    with site.cluster("old", "--tls") as client:
        site.deploy("shop", Orders=ORDERS, Audit=samples.mapping())
        put(client, "orders", a=1)
        assert "1 stack and 1 mapping" in site.command("cluster", "backup", "nightly")
        site.await_latest_state()
        with pytest.raises(ClientError, match="only queries the rows of stacks"):
            (cluster := connect(site.folder / "old")).with_admin(query_progress)
        asyncio.run(call_as_router(cluster.router_settings))
    monkeypatch.setenv("AWS_CA_BUNDLE", str(site.folder / "new" / "certs" / "ca.pem"))
    with site.cluster("new", "--tls") as client:
        states = {kind: each["state"] for (kind, _), each in site.restore("nightly").items()}
        assert states == {"table": "restored", "mapping": "disabled", "stack": "restored"}
        assert ("is up to date" in site.deploy("shop"), contents(client, "orders")) == (True, {"a": 1})
